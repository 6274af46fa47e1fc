import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  FluentRedisVectorStore, Geo, Num, RedisCache, RedisChatMessageHistory, RedisVectorStore, Tag, Text,
} from '@langchain/redis';
import { connect, embed, embeddings } from './common.js';

const documents = [
  ['red road bike', { kind: 'road', price: 900, place: [13.4, 52.5] }],
  ['blue city bike', { kind: 'e-bike', price: 2100, place: [2.35, 48.85] }],
  ['green tea pot', { kind: 'kitchen', price: 30, place: [13.41, 52.51] }],
].map(([pageContent, metadata]) => ({ pageContent, metadata }));
const kinds = (found) => found.map((d) => d.metadata.kind);

for (const ALGORITHM of ['FLAT', 'HNSW']) {
  test(`LangChain vector store with ${ALGORITHM}`, async (t) => {
    const redisClient = await connect(t);
    const store = await RedisVectorStore.fromDocuments(documents.slice(0, 2), embeddings, {
      redisClient, indexName: ALGORITHM, indexOptions: { ALGORITHM, DISTANCE_METRIC: 'COSINE' },
    });
    // The library derives the next key from num_docs, so a stale count would overwrite a document.
    await store.addDocuments(documents.slice(2));

    const found = await store.similaritySearchWithScore('red bike', 3);
    assert.deepEqual(found.map(([d]) => d.metadata), documents.map((d) => d.metadata));
    const query = embed('red bike');
    for (const [d, distance] of found) {
      const cosine = embed(d.pageContent).reduce((sum, x, i) => sum + x * query[i], 0);
      assert.ok(Math.abs(1 - cosine - distance) < 1e-5, `${d.pageContent}: ${distance}`);
    }

    await store.delete({ ids: ['0'] });
    assert.deepEqual(kinds(await store.similaritySearch('red bike', 1)), ['e-bike']);
    await store.delete({ deleteAll: true });
    assert.equal(await store.checkIndexExists(), false);
    assert.deepEqual(await redisClient.keys(`doc:${ALGORITHM}:*`), []);
  });
}

test('LangChain filters on words in the metadata', async (t) => {
  const metadata = ['a fast one', 'a slow one', 'a hot one'].map((kind) => ({ kind }));
  const store = await RedisVectorStore.fromTexts(documents.map((d) => d.pageContent), metadata,
    embeddings, { redisClient: await connect(t), indexName: 'words' });
  const found = await store.similaritySearch('red bike', 3, ['slow', 'hot']);
  assert.deepEqual(kinds(found), ['a slow one', 'a hot one']);
});

test('LangChain filters on a custom schema', async (t) => {
  const store = await RedisVectorStore.fromDocuments(documents, embeddings, {
    redisClient: await connect(t),
    indexName: 'custom',
    customSchema: { kind: { type: 'TAG' }, price: { type: 'NUMERIC' } },
  });
  const found = await store.similaritySearchVectorWithScoreAndMetadata(embed('red bike'), 3,
    { kind: 'e-bike', price: { min: 100 } });
  assert.deepEqual(kinds(found.map(([d]) => d)), ['e-bike']);
});

test('LangChain filter expressions', async (t) => {
  const store = await FluentRedisVectorStore.fromDocuments(documents, embeddings, {
    redisClient: await connect(t),
    indexName: 'fluent',
    customSchema: [
      { name: 'kind', type: 'tag' }, { name: 'price', type: 'numeric' }, { name: 'place', type: 'geo' },
    ],
  });
  for (const [filter, want] of [
    [Tag('kind').eq('e-bike'), ['e-bike']],
    [Tag('kind').ne(['road', 'e-bike']), ['kitchen']],
    [Num('price').gt(30).and(Num('price').lte(900)), ['road']],
    [Num('price').eq(30).or(Tag('kind').eq('road')), ['road', 'kitchen']],
    [Text('content').match('bikes'), ['road', 'e-bike']],
    [Text('content').eq('tea pot'), ['kitchen']],
    [Geo('place').within(13.4, 52.5, 10, 'km'), ['road', 'kitchen']],
  ]) {
    assert.deepEqual(kinds(await store.similaritySearch('red bike', 3, filter)), want, `${filter}`);
  }
});

test('LangChain cache and chat history', async (t) => {
  const client = await connect(t);
  const cache = new RedisCache(client);
  await cache.update('prompt', 'model', [{ text: 'answer' }]);
  assert.deepEqual(await cache.lookup('prompt', 'model'), [{ text: 'answer' }]);
  assert.equal(await cache.lookup('prompt', 'another model'), null);

  const history = new RedisChatMessageHistory({ client, sessionId: 'chat' });
  await history.addUserMessage('question');
  await history.addAIMessage('answer');
  assert.deepEqual((await history.getMessages()).map((m) => m.content), ['question', 'answer']);
});
