import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { describe, expect, it, onTestFinished } from 'vitest'
import { Link } from '../../benchmarks/link.ts'
import { ClientProcess } from '../../benchmarks/peers/client-process.ts'
import type { ClientRequest } from '../../benchmarks/peers/clients/protocol.ts'
import { planOf } from '../../benchmarks/peers/plan.ts'
import { Missing, Processes, versionOf } from '../../benchmarks/peers/processes.ts'

function scratch(): Processes {
  const processes = new Processes(tmpdir())
  onTestFinished(() => processes.end())
  return processes
}

describe('a run beside the peers', () => {
  it('--node -> Vltava also runs on that binary; no Node there -> refused', () => {
    const { pairs, secondNode } = planOf({ with: 'vltava', scenarios: 'keyed-1', node: process.execPath })
    expect(pairs.map(({ contender }) => contender)).toEqual(['vltava', 'vltava-second-node'])
    expect(secondNode).toEqual({ path: process.execPath, version: process.versions.node })
    expect(() => planOf({ node: 'vltava-no-such-node' })).toThrow('--node: must be the path of a Node binary')
  })

  it('a server that is absent or too old -> missing', async () => {
    await expect(versionOf('vltava-no-such-server', '1')).rejects.toThrow(Missing)
    await expect(versionOf(process.execPath, '100.1')).rejects.toThrow('install version 100.1 or newer')
    expect(await versionOf(process.execPath, '9.2')).toBe(process.versions.node)
  })

  it.each([
    ['ends', 'console.error("no leader"); process.exit(3)', 60_000, 'ended with 3:\nno leader'],
    ['hangs', 'process.stdin.resume()', 1, 'did not respond to "produce"'],
  ])('a client that %s -> an error that says so', async (_name, script, timeoutMs, message) => {
    const client = new ClientProcess(scratch(), [process.execPath, '-e', script])
    await expect(client.send({ verb: 'produce' } as ClientRequest, timeoutMs)).rejects.toThrow(message)
    expect(client.isUsable).toBe(false)
  })

  it('a link with a window, stalled and then cut -> delivers all once it is up, and ends its connections', async () => {
    const link = new Link(2, 65_536)
    const sent = Buffer.from(Uint32Array.from({ length: 500_000 }, (_, i) => i).buffer)
    const server = createServer((socket) => socket.on('error', () => {}).write(sent)).listen(0, '127.0.0.1')
    onTestFinished(() => {
      link.close()
      server.close()
    })
    await once(server, 'listening')
    const [port] = await link.proxy([(server.address() as AddressInfo).port])
    link.setState('stalled')
    const socket = connect(port!, '127.0.0.1')
    await once(server, 'connection')
    link.setState('up')
    const received: Buffer[] = []
    for await (const chunk of socket) {
      received.push(chunk)
      if (socket.bytesRead === sent.length) link.setState('cut')
    }
    expect(Buffer.concat(received).equals(sent)).toBe(true)
  })
})
