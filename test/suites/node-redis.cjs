// Mocha loads this file before the tests of node-redis. It replaces the module that starts Docker
// containers with one that returns the ports of the servers that clients.sh has started.
const Module = require('node:module');
const path = require('node:path');

const dockers = new Module(path.resolve('packages/test-utils/dist/lib/dockers.js'));
dockers.loaded = true;
dockers.exports = {
  spawnRedisServer: async () => ({ port: 6379 }),
  spawnRedisCluster: async () => [16379, 16380, 16381].map((port) => ({ port })),
};
require.cache[dockers.id] = dockers;
