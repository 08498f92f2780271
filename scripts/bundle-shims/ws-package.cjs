// Stands in for src/io/net/node/ws-package.ts in the library. `require` in a CommonJS file is the only way to load on demand that
// every bundler follows without splitting its output. It also loads ws faster than `import` does.
exports.requireWs = () => require('ws')
