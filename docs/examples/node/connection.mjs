// The connection that the Node.js examples share.
import { setTimeout as sleep } from "node:timers/promises";
import Redis from "ioredis";

// These errors depend on the state of the server, not on the command.
const TRANSIENT = new RegExp(
  "^(UNCERTAIN|TRYAGAIN|CLUSTERDOWN|MASTERDOWN|LOADING|READONLY|UNBLOCKED|" +
    "NOREPLICAS|MISCONF|BUSY|OOM|ONCEFULL)\\b",
);

// docs/clients.md explains these settings under "Timeouts".
const options = {
  name: "mymaster",
  sentinels: (process.env.SENTINELS ?? "127.0.0.1:26379").split(",").map((address) => {
    const [host, port] = address.split(":");
    return { host, port: Number(port) };
  }),
  connectTimeout: 1000,
  socketTimeout: 3000,
  sentinelCommandTimeout: 1000,
  retryStrategy: () => 200,
};

export function connect() {
  return new Redis(options).on("error", (error) => console.error("reconnecting:", error.message));
}

export const db = connect();

// Sends a command until it gets a definite reply. The command must be safe to repeat.
export async function retry(send) {
  for (;;) {
    try {
      return await send();
    } catch (error) {
      if (error.name === "ReplyError" && !TRANSIENT.test(error.message)) throw error;
      console.error("retrying:", error.message);
      await sleep(100);
    }
  }
}

export const call = (...args) => retry(() => db.call(...args));
