// Small pieces that several views share.
import { h, tag } from "./dom.js";

/**
 * The words carry the meaning; the colour only supports it.
 * @param {Tone} tone
 * @param {string} text
 */
export function badge(tone, text) {
  return h(`span.badge.${tone}`, text);
}

/** @param {string} health */
export function healthBadge(health) {
  /** @type {Record<string, Tone>} */
  const tones = { up: "good", suspect: "warning", down: "error", hung: "error" };
  return badge(tones[health] || "muted", health);
}

/**
 * @param {string} key The id of the section.
 * @param {string} title
 * @param {Child[]} children
 */
export function panel(key, title, ...children) {
  return tag("section.panel", { id: key, "data-key": key, "aria-labelledby": `${key}-title` },
    tag("h2", { id: `${key}-title` }, title), children);
}

/**
 * @param {string[]} headings
 * @param {Child[][]} rows The first cell names the row.
 */
export function table(headings, rows) {
  return h("div.scroll", h("table",
    h("thead", h("tr", headings.map((heading) => tag("th", { scope: "col" }, heading)))),
    h("tbody", rows.map(([name, ...cells]) =>
      h("tr", tag("th", { scope: "row" }, name), cells.map((cell) => h("td", cell)))))));
}

/** @param {string} text */
export function note(text) {
  return h("p.note", text);
}

/**
 * Shows the quoted pgregent commands in a hint as code.
 * @param {string} text
 */
export function withCommands(text) {
  return text.split(/"(pgregentd? [^"]*)"/).map((part, i) => (i % 2 === 1 ? h("code", part) : part));
}

/**
 * A bar within its track. It is SVG because the page's security policy forbids style attributes.
 * @param {number} start From 0 to 1.
 * @param {number} length Likewise.
 */
export function bar(start, length) {
  const width = Math.min(Math.max(100 * length, 0.6), 100);
  return tag("svg.bar", { "aria-hidden": "true" },
    tag("rect", { x: `${Math.min(100 * start, 100 - width)}%`, width: `${width}%`, height: "100%", rx: 2 }));
}
