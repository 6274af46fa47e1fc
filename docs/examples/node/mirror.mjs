// Keeps a copy of the strings price:* in an SQLite file.
import { DatabaseSync } from "node:sqlite";
import { entries, head, read } from "./capture.mjs";
import { db, retry } from "./connection.mjs";

if (process.argv.length !== 3) throw new Error("expected the argument FILE");
const sql = new DatabaseSync(process.argv[2]);
sql.exec(`
  PRAGMA busy_timeout = 5000;
  PRAGMA journal_mode = WAL;
  PRAGMA synchronous = NORMAL;
  CREATE TABLE IF NOT EXISTS prices (key TEXT PRIMARY KEY, value TEXT NOT NULL);
  CREATE TABLE IF NOT EXISTS position (id TEXT NOT NULL);
`);

// Executes a statement in the current transaction, or in a new one.
function write(statement, ...values) {
  if (!sql.isTransaction) sql.exec("BEGIN");
  sql.prepare(statement).run(...values);
}

function store(key, value) {
  if (value === null) write("DELETE FROM prices WHERE key = CAST(? AS TEXT)", key);
  else write("REPLACE INTO prices VALUES (CAST(? AS TEXT), CAST(? AS TEXT))", key, value);
}

// Commits the position together with the changes.
function commit(position) {
  write("DELETE FROM position");
  write("INSERT INTO position VALUES (?)", position);
  sql.exec("COMMIT");
}

// Replaces the copy, and returns the position from which to continue.
async function rebuild() {
  write("DELETE FROM prices");
  const position = await head(); // The head must be read before the scan.
  let cursor = "0";
  do {
    const [next, keys] = await retry(() => db.scanBuffer(cursor, "MATCH", "price:*", "COUNT", 1000));
    const values = keys.length ? await retry(() => db.mgetBuffer(keys)) : [];
    keys.forEach((key, i) => store(key, values[i]));
    cursor = String(next);
  } while (cursor !== "0");
  commit(position);
  console.log(`rebuilt ${position}`);
  return position;
}

// Applies the entries after position, until it reads a reset.
async function follow(position) {
  for await (const { id, op, key, type, left, form, value } of entries(position)) {
    if (op === "reset") return;
    if (op === "del" || type !== "string") store(key, null);
    else if (form === "none") store(key, await read(key)); // The value is larger than VALUES.
    else store(key, value);
    if (left === "0") {
      commit(id);
      console.log(`applied ${id}`);
    }
  }
}

const row = sql.prepare("SELECT id FROM position").get();
if (row) await follow(row.id);
for (;;) await follow(await rebuild());
