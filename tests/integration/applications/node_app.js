// Node's pg. It is appended to the code of docs/clients.md. __init__.py says what it does.
const { setTimeout: sleep } = require("timers/promises");
const { TABLE, BURST, PAUSE_MS } = process.env;

async function ask(text, ...values) {
  const client = await connect();
  try {
    const { rows } = await client.query({ text, values, rowMode: "array" });
    client.release();
    return rows[0]?.[0];
  } catch (error) {
    client.release(true);
    throw error;
  }
}

async function request(worker, id) {
  await ask(`INSERT INTO ${TABLE} VALUES ($1, $2)`, id, `note ${id}`);
  console.log(`wrote ${id}`);
  for (const [column, expected] of [["note", `note ${id}`], ["id", id]]) {
    const answer = await ask(`SELECT ${column} FROM ${TABLE} WHERE id = $1`, id);
    if (answer !== expected) return `wrong ${worker} ${answer} instead of ${expected}`;
  }
  return `ok ${worker} ${await ask("SELECT server($1)", worker)}`;
}

async function work(worker) {
  for (let number = 0; ; number++) {
    console.log(await request(worker, 2 * number + worker).catch((error) => `error ${worker} ${error.message}`));
    if (number >= Number(BURST)) await sleep(Number(PAUSE_MS));
  }
}

(async () => {
  await ask(`CREATE TABLE ${TABLE} (id int PRIMARY KEY)`);
  await ask(`ALTER TABLE ${TABLE} ADD note text`);
  await Promise.all([work(0), work(1)]);
})();
