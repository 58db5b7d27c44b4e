// Builds and updates the DOM. Text only ever becomes a text node, never markup.

const SVG_TAGS = new Set(["svg", "rect"]);

/**
 * @param {Element} parent
 * @param {Child} child Booleans, null and undefined are left out, so that `condition && h(…)` works.
 */
function append(parent, child) {
  if (Array.isArray(child)) {
    child.forEach((each) => append(parent, each));
  } else if (child instanceof Node) {
    parent.appendChild(child);
  } else if (typeof child === "string" || typeof child === "number") {
    parent.appendChild(document.createTextNode("")).textContent = String(child);
  }
}

/**
 * @param {string} selector A tag, followed by classes: "span.badge.good".
 * @param {Record<string, string | number | boolean>} attributes False leaves one out.
 * @param {Child[]} children
 * @returns {Element}
 */
export function tag(selector, attributes, ...children) {
  const [name, ...classes] = selector.split(".");
  const element = SVG_TAGS.has(name)
    ? document.createElementNS("http://www.w3.org/2000/svg", name)
    : document.createElement(name);
  if (classes.length > 0) {
    element.classList.add(...classes);
  }
  for (const [key, value] of Object.entries(attributes)) {
    if (value !== false) {
      element.setAttribute(key, value === true ? "" : String(value));
    }
  }
  append(element, children);
  return element;
}

/**
 * An element without attributes.
 * @param {string} selector
 * @param {Child[]} children
 */
export function h(selector, ...children) {
  return tag(selector, {}, children);
}

/** @param {Node} node */
function keyOf(node) {
  return `${node.nodeName} ${node instanceof Element ? node.getAttribute("data-key") : ""}`;
}

/**
 * @param {Element} old
 * @param {Element} fresh
 */
function patchAttributes(old, fresh) {
  for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    // The reader decides which sections are open.
    if (name === "open" || value === old.getAttribute(name)) {
      continue;
    }
    if (value === null) {
      old.removeAttribute(name);
    } else {
      old.setAttribute(name, value);
    }
  }
}

/**
 * @param {Element} parent
 * @param {Element} model
 */
function patchChildren(parent, model) {
  const unused = [...parent.childNodes];
  const wanted = [...model.childNodes].map((fresh) => {
    const index = unused.findIndex((node) => keyOf(node) === keyOf(fresh));
    if (index < 0) {
      return fresh;
    }
    const [old] = unused.splice(index, 1);
    if (old instanceof Element && fresh instanceof Element) {
      patchAttributes(old, fresh);
      patchChildren(old, fresh);
    } else if (old.textContent !== fresh.textContent) {
      old.textContent = fresh.textContent;
    }
    return old;
  });
  unused.forEach((node) => node.remove());
  wanted.forEach((node, i) => {
    if (parent.childNodes[i] !== node) {
      parent.insertBefore(node, parent.childNodes[i] || null);
    }
  });
}

/**
 * Changes only what differs, so that focus, selected text and open sections survive each refresh. Siblings are
 * matched by tag and `data-key`.
 * @param {Element} parent
 * @param {Child[]} children
 */
export function update(parent, ...children) {
  patchChildren(parent, h("div", children));
}

/** @param {string} id */
export function byId(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}
