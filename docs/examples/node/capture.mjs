// The helpers that the capture examples share. Keys and values are Buffers.
import { call, connect, db, retry } from "./connection.mjs";

const STREAM = "prices";
const BLOCK_MS = 2000; // Must be shorter than socketTimeout.
const reader = connect(); // XREAD BLOCK would delay other commands on a shared connection.

// Returns an ID at or after every acknowledged change.
export const head = () => call("CHANGES", "HEAD", STREAM);

// Yields each entry after position, and waits for more.
export async function* entries(position) {
  for (;;) {
    const reply = await retry(() =>
      reader.xreadBuffer("COUNT", 100, "BLOCK", BLOCK_MS, "STREAMS", STREAM, position),
    );
    if (reply === null) {
      await head(); // Unlike XREAD, this fails if the capture was dropped.
      continue;
    }
    for (const [id, fields] of reply[0][1]) {
      position = String(id);
      const entry = { id: position };
      for (let i = 0; i < fields.length; i += 2) {
        const name = String(fields[i]);
        entry[name] = name === "key" || name === "value" ? fields[i + 1] : String(fields[i + 1]);
      }
      yield entry;
    }
  }
}

// Returns a string's value, or null. Unlike GET, MGET does not fail for other types.
export const read = async (key) => (await retry(() => db.mgetBuffer(key)))[0];
