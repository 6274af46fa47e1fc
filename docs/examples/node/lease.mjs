// The helpers that the lease examples share.
import { randomUUID } from "node:crypto";
import { call } from "./connection.mjs";

const TTL_MS = 20000;
const WAIT_MS = 2000; // Must be shorter than socketTimeout and than half the TTL.

// Waits for a lease and returns its token. Other commands on the connection wait meanwhile.
export async function acquire(key, name) {
  const holder = `${name} ${randomUUID()}`;
  for (;;) {
    let token = await call("LEASE", "ACQUIRE", key, holder, TTL_MS, "WAIT", WAIT_MS);
    if (token === null) {
      // If the command was sent twice, the first attempt may have been granted the lease.
      const [, currentHolder, , currentToken] = (await call("LEASE", "INFO", key)) ?? [];
      if (currentHolder !== holder) continue;
      token = currentToken;
    }
    await call("LEASE", "RENEW", key, token); // Part of the TTL may have passed since the grant.
    return token;
  }
}

// Runs an example again whenever it returns or loses its lease.
export async function repeat(example) {
  if (process.argv.length !== 3) throw new Error("expected the argument NAME");
  for (;;) {
    try {
      await example(process.argv[2]);
    } catch (error) {
      if (!error.message.startsWith("LEASELOST")) throw error;
      console.log("lost the lease");
    }
  }
}
