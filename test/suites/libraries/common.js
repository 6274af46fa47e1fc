import { createHash } from 'node:crypto';
import { Annotation, END, START, StateGraph, interrupt } from '@langchain/langgraph';
import { createClient } from 'redis';

export const url = (port = 6379) => `redis://127.0.0.1:${port}`;

// connect returns a client that is closed at the end of the test.
export async function connect(t, port) {
  const client = await createClient({ url: url(port) }).connect();
  t.after(() => client.disconnect());
  return client;
}

export const dims = 64;

// embed adds up a pseudorandom vector for each word, so texts that share words are close.
export function embed(text) {
  const sum = new Array(dims).fill(0);
  for (const word of text.split(' ')) {
    createHash('sha512').update(word).digest().forEach((byte, i) => (sum[i] += byte - 127.5));
  }
  const length = Math.hypot(...sum);
  return sum.map((x) => x / length);
}

export const embeddings = {
  embedQuery: async (text) => embed(text),
  embedDocuments: async (texts) => texts.map(embed),
};

export async function collect(iterator) {
  const items = [];
  for await (const item of iterator) items.push(item);
  return items;
}

export const thread = (id) => ({ configurable: { thread_id: id } });

// approvalGraph logs "drafted", is interrupted, and then logs the value that resumes it.
export function approvalGraph(checkpointer) {
  const log = Annotation({ reducer: (a, b) => a.concat(b), default: () => [] });
  return new StateGraph(Annotation.Root({ log }))
    .addNode('draft', () => ({ log: ['drafted'] }))
    .addNode('approve', () => ({ log: [interrupt('approve?')] }))
    .addEdge(START, 'draft')
    .addEdge('draft', 'approve')
    .addEdge('approve', END)
    .compile({ checkpointer });
}
