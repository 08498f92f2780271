#!/usr/bin/env node
'use strict'
// This launcher is CommonJS because loading an ES module starts libuv's thread pool, after which UV_THREADPOOL_SIZE has no
// effect. More threads allow more concurrent fsyncs.
process.env.UV_THREADPOOL_SIZE ??= '16'
// On SIGUSR1, which scripts send to rotate logs, Node opens a debugger port on which any local user can run code in this process.
// A listener prevents that. It comes before the imports, so that it also covers their time.
if (!/(^|\s)--inspect/.test([...process.execArgv, process.env.NODE_OPTIONS].join(' ')))
  process.on('SIGUSR1', () => {})
require('./compile-cache.cjs').enableCompileCache(`${__dirname}/../dist/commands/main.js`)
import('../dist/commands/main.js').then(
  ({ main }) => main(process.argv.slice(2)),
  (error) => {
    const missing = error && error.code === 'ERR_MODULE_NOT_FOUND'
    console.error(missing ? `vltava is not built yet; run "npm run build" first (${error.message})` : error)
    process.exitCode = 1
  },
)
