// The commands of a local cluster against a running broker that the handshake refuses.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { localNode, writeClusterFile } from '../../../src/cli/local/cluster-directory.ts'
import { freePorts } from '../../../src/cli/local/ports.ts'
import { runCommand } from '../../../src/cli/main.ts'
import { WsTransport } from '../../../src/io/net/node/ws-transport.ts'
import { readProcessIdentity } from '../../../src/io/platform/node/node-process.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { makeDirectory, removeDirectory } from '../../end-to-end/command.ts'
import { capture } from '../capture.ts'

const REFUSAL = 'Node 1 runs a release that is too old.'
const LAUNCH_ID = 'a'.repeat(32)

let dataDir: string
let exit: Promise<unknown>

beforeEach(async () => {
  dataDir = makeDirectory('version-refusals')
  const child = spawn('sh', ['-c', 'read line', '--launch-id', LAUNCH_ID])
  exit = once(child, 'exit')
  onTestFinished(() => void child.kill('SIGKILL'))
  const [port] = await freePorts(1)
  const process = { ...readProcessIdentity(child.pid!), launchId: LAUNCH_ID }
  writeClusterFile(dataDir, [localNode(dataDir, { id: 1, port: port!, process })])
  vi.spyOn(WsTransport.prototype, 'connect').mockRejectedValue(
    new VltavaError('UNSUPPORTED_VERSION', REFUSAL),
  )
})

afterEach(() => {
  vi.restoreAllMocks()
  removeDirectory(dataDir)
})

// The stand-in for the broker needs sh and signals.
describe.skipIf(process.platform === 'win32')('a running broker of an incompatible version', () => {
  const cluster = (...args: string[]) =>
    capture((terminal) => runCommand(['cluster', ...args, '--data-dir', dataDir], terminal))

  it('status -> a warning with the refusal, and no claim that the metadata is stale', async () => {
    const status = JSON.parse((await cluster('status', '--json')).text)
    expect(status.warnings).toEqual([expect.stringContaining(REFUSAL)])
    expect(status.isStale).toBeUndefined()
    expect(status.brokers).toMatchObject([{ state: 'incompatible' }])
  })

  it('up -> fails with the refusal', async () => {
    expect(await cluster('up', '--detach')).toMatchObject({
      code: 1,
      text: expect.stringContaining(REFUSAL),
    })
  })

  it('down -> shows the refusal, and stops the broker', async () => {
    expect(await cluster('down')).toMatchObject({ code: 0, text: expect.stringContaining(REFUSAL) })
    expect(await exit).toEqual([null, 'SIGTERM'])
  })
})
