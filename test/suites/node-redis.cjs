// Mocha loads this file before the tests of node-redis, so that they need no build and no Docker.
const Module = require('node:module');
const path = require('node:path');

// Resolve the packages of the checkout to their TypeScript sources.
const resolve = Module._resolveFilename;
Module._resolveFilename = function (request, ...rest) {
  const match = /^@redis\/([a-z-]+)(?:\/dist)?(?:\/(.+))?$/.exec(request);
  if (match) {
    const [, name, file = name === 'client' ? 'index.ts' : 'lib/index.ts'] = match;
    request = path.resolve('packages', name, file);
  }
  return resolve.call(this, request, ...rest);
};

// Instead of starting containers, return the ports of the servers that clients.sh has started.
const dockers = new Module(path.resolve('packages/test-utils/lib/dockers.ts'));
dockers.loaded = true;
dockers.exports = {
  spawnRedisServer: async () => ({ port: 6379 }),
  spawnRedisCluster: async () => [16379, 16380, 16381].map((port) => ({ port })),
};
require.cache[dockers.id] = dockers;
