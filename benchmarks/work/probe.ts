// Preloaded into each server. It counts while a connection to its Unix socket is open, and then responds with the counts.
import { createServer } from 'node:net'
import { countAllocations, countEvents } from './counters.js'

createServer({ allowHalfOpen: true }, (socket) => {
  socket.once('data', (kind) => {
    const stop = String(kind) === 'events' ? countEvents() : countAllocations()
    socket.write('\n')
    socket.on('end', () => socket.end(JSON.stringify(stop())))
  })
})
  .listen(`probe-${process.pid}.sock`)
  .unref()
