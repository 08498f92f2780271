// node forward-ports.mjs <JSON list of [listen, connect]>: relays connections. Each address is the options of net.listen or net.connect.
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'

for (const [from, to] of JSON.parse(process.argv[2])) {
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) =>
    pipeline(socket, connect({ ...to, allowHalfOpen: true, noDelay: true }), socket, () => {}),
  )
  await once(server.listen(from), 'listening')
}
console.log('forwarding')
