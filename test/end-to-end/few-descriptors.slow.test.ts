// A broker that may open fewer files than it has partitions, beside clients that only take connections.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { freePorts } from '../../src/cli/local/ports.ts'
import { type Client, createClient } from '../../src/client/node.ts'
import { LAUNCHER, makeDirectory, removeDirectory } from './command.ts'

const DESCRIPTORS = 200
const PARTITIONS = 250
const IDLE_CLIENTS = 250

const scratch = makeDirectory('descriptors')
afterAll(() => removeDirectory(scratch))

function serve(dataDir: string, port: number): ChildProcess {
  const limited = `ulimit -n ${DESCRIPTORS}; exec "$0" "$@"`
  const args = [LAUNCHER, 'serve', '--data-dir', dataDir, '--port', String(port)]
  return spawn('/bin/sh', ['-c', limited, process.execPath, ...args], { stdio: 'ignore' })
}

/** A record to each partition, at the same time. @returns the offsets they got. */
async function sendToAll(client: Client): Promise<readonly number[]> {
  const producer = client.producer()
  const sent = Array.from({ length: PARTITIONS }, (_, partition) =>
    producer.send({ topic: 'orders', partition, value: `${partition}` }),
  )
  return (await Promise.all(sent)).map(({ offset }) => offset)
}

// Windows has no ulimit.
describe.skipIf(process.platform === 'win32')('few descriptors', () => {
  it('STO-17: more partitions than open files -> made, written and opened again, whatever idle clients take', async () => {
    const dataDir = join(scratch, 'data')
    const [port = 0] = await freePorts(1)
    const client = createClient({ bootstrap: `127.0.0.1:${port}` })
    let node = serve(dataDir, port)
    await client.admin.createTopic({ name: 'first' })
    // Connections beyond their share are closed as they come.
    const idle = Array.from({ length: IDLE_CLIENTS }, () => connect(port, '127.0.0.1').on('error', () => {}))
    await Promise.any(idle.map((socket) => once(socket, 'close')))
    await client.admin.createTopic({ name: 'orders', partitions: PARTITIONS })
    expect(new Set(await sendToAll(client))).toEqual(new Set([0]))
    for (const socket of idle) socket.destroy()
    node.kill('SIGTERM')
    expect(await once(node, 'exit')).toEqual([0, null])
    expect(existsSync(join(dataDir, 'clean-shutdown'))).toBe(true)
    node = serve(dataDir, port)
    expect(new Set(await sendToAll(client))).toEqual(new Set([1]))
    await client.close()
    node.kill('SIGKILL')
    await once(node, 'exit')
  })
})
