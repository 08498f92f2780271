// A process that forwards HTTP connections on loopback, and delays the first byte of each request.
import { type AddressInfo, connect, createServer } from 'node:net'

const [targetPort, latencyMs] = process.argv.slice(2).map(Number) as [number, number]

const server = createServer({ noDelay: true }, (client) => {
  const target = connect({ host: '127.0.0.1', port: targetPort, noDelay: true })
  let awaitsRequest = true
  const forward = (bytes: Buffer): void => {
    if (target.write(bytes)) client.resume()
  }
  client.on('data', (bytes: Buffer) => {
    client.pause()
    if (awaitsRequest) setTimeout(forward, latencyMs, bytes)
    else forward(bytes)
    awaitsRequest = false
  })
  target.on('drain', () => client.resume())
  target.on('data', () => {
    awaitsRequest = true
  })
  target.on('error', () => client.destroy()).pipe(client)
  client.on('error', () => target.destroy()).on('close', () => target.destroy())
})
server.listen(0, '127.0.0.1', () => process.send!((server.address() as AddressInfo).port))
process.on('disconnect', () => process.exit())
