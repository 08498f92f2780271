// The proxy of the tests with two gateways must not stall a connection itself.
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, it, onTestFinished } from 'vitest'
import { startRoundRobin } from './gateways.ts'

it('a request is refused before its body has arrived -> the next one on the connection is answered', async () => {
  const target = createServer((req, res) => {
    req.resume()
    res.writeHead(req.method === 'POST' ? 413 : 200, { 'content-length': 0 }).end()
  })
  await once(target.listen(0, '127.0.0.1'), 'listening')
  const proxy = await startRoundRobin([`http://127.0.0.1:${(target.address() as AddressInfo).port}`])
  onTestFinished(() => {
    proxy.close()
    target.close().closeAllConnections()
  })
  const rest = Buffer.alloc(2 ** 21)
  const socket = connect(Number(new URL(proxy.url).port), '127.0.0.1')
  socket.write(`POST / HTTP/1.1\r\nhost: a\r\ncontent-length: ${1 + rest.length}\r\n\r\nx`)
  await once(socket, 'readable')
  socket.write(rest)
  socket.write('GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n')
  expect((await text(socket)).match(/(?<=HTTP\/1\.1 )\d+/g)).toEqual(['413', '200'])
})
