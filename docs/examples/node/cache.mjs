// Looks up a key repeatedly, in a local cache that a capture invalidates.
import { entries, head, read } from "./capture.mjs";

const slots = new Map();

async function load(key) {
  const value = await read(key);
  console.log(`loaded ${value ?? "nothing"}`);
  return value;
}

function lookup(key) {
  // Store the promise. If the key changes during the read, the old value is discarded with it.
  if (!slots.has(key)) slots.set(key, load(key));
  return slots.get(key);
}

if (process.argv.length !== 3) throw new Error("expected the argument KEY");
const position = await head(); // Before the first lookup.
setInterval(lookup, 100, process.argv[2]);
for await (const entry of entries(position)) {
  if (entry.op === "reset") slots.clear();
  else slots.delete(String(entry.key));
}
