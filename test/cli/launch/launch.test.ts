import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import {
  type BrokerProcess,
  processState,
  requestStop,
  stopFilePath,
  takeStopRequest,
  whenStopRequested,
} from '../../../src/cli/launch/broker-identity.ts'
import {
  clusterFilePath,
  findLocalCluster,
  otherClusterNotice,
} from '../../../src/cli/launch/cluster-json.ts'
import { localNode, writeClusterFile } from '../../../src/cli/local/cluster-directory.ts'
import { LocalCluster } from '../../../src/cli/local/local-cluster.ts'
import { freePorts } from '../../../src/cli/local/ports.ts'
import { readProcessIdentity } from '../../../src/io/platform/node/node-process.ts'
import { makeDirectory, removeDirectory } from '../../end-to-end/command.ts'

const LAUNCH_ID = 'a'.repeat(32)
const OTHER_ID = 'b'.repeat(32)

let dataDir: string
beforeEach(() => {
  dataDir = makeDirectory('launch')
})
afterEach(() => removeDirectory(dataDir))

/** A process with this text in its command line, which waits for input. */
function startProcess(commandLine: string): ChildProcess {
  const child = spawn('sh', ['-c', 'read line', ...commandLine.split(' ')])
  onTestFinished(() => void child.kill('SIGKILL'))
  return child
}

/** The record of a system without /proc, such as macOS. */
function recordOf(child: ChildProcess, launchId?: string): BrokerProcess {
  return { pid: child.pid!, bootId: '', startTime: '', ...(launchId && { launchId }) }
}

function writeCluster(processes: readonly (BrokerProcess | null)[], firstPort = 1): void {
  writeClusterFile(
    dataDir,
    processes.map((process, i) => localNode(dataDir, { id: i + 1, port: firstPort + i, process })),
  )
}

/** Ends the process with a signal that Vltava never sends. It dies of that one only if it got no other before. */
async function expectUntouched(child: ChildProcess): Promise<void> {
  if (child.kill('SIGVTALRM')) await once(child, 'exit')
  expect(child.signalCode).toBe('SIGVTALRM')
}

// The stand-ins for brokers need sh, ps and signals. On Windows, portable-tour.slow.test.ts covers pid reuse.
describe.skipIf(process.platform === 'win32')('the process of a broker', () => {
  it.each([
    [`serve --node-id 1 --launch-id ${LAUNCH_ID}`, LAUNCH_ID, 'running'],
    [`serve --node-id 1 --data-dir /a/node-1 --port 1 --launch-id ${OTHER_ID}`, LAUNCH_ID, 'stopped'],
    ['serve --node-id 1 --data-dir /b/node-1 --port 1', undefined, 'unverified'],
  ])('command line "%s", launch id %s -> %s', (commandLine, launchId, state) => {
    expect(processState(recordOf(startProcess(commandLine), launchId))).toBe(state)
  })

  it.each([{ startTime: '1' }, { bootId: 'earlier' }, { bootId: '' }, { bootId: '', startTime: '' }])(
    "stop: another cluster's broker has the pid, and the record has %j -> no signal",
    async (difference) => {
      const other = startProcess(`serve --node-id 1 --launch-id ${OTHER_ID}`)
      writeCluster([{ ...readProcessIdentity(other.pid!), launchId: LAUNCH_ID, ...difference }])
      expect(await LocalCluster.load(dataDir).stop(1_000)).toEqual([])
      await expectUntouched(other)
    },
  )

  it('stop: a broker that hangs -> is killed, and reported', async () => {
    const script = "process.on('SIGTERM', () => {}); console.log('ready'); process.stdin.resume()"
    const hung = spawn(process.execPath, ['-e', script, '--', '--launch-id', LAUNCH_ID])
    await once(hung.stdout, 'data')
    writeCluster([recordOf(hung, LAUNCH_ID)])
    const exit = once(hung, 'exit')
    expect(await LocalCluster.load(dataDir).stop(0)).toEqual([1])
    expect(await exit).toEqual([null, 'SIGKILL'])
  })

  it.each([
    [null, 'gone'],
    [{ page: 'of another program' }, 'gone'],
    [{ ready: true, runId: 'other' }, 'gone'],
    [{ ready: true }, 'refused'],
    [{ ready: true, runId: 'ours' }, 'stopped'],
  ])('stop: an unverified process whose port responds with %j -> %s', async (body, outcome) => {
    const child = startProcess('serve --node-id 1 --data-dir /renamed/node-1 --port 1')
    const exit = once(child, 'exit')
    const [port] = await freePorts(1)
    writeCluster([recordOf(child)], port)
    mkdirSync(join(dataDir, 'node-1'))
    writeFileSync(join(dataDir, 'node-1', 'lock'), JSON.stringify({ id: 'ours', ...recordOf(child) }))
    const server = createServer((_request, response) => response.end(JSON.stringify(body)))
    onTestFinished(() => void server.close())
    if (body !== null) await once(server.listen(port, '127.0.0.1'), 'listening')

    const cluster = await LocalCluster.open(dataDir)
    expect(cluster.isRunning(cluster.node(1))).toBe(outcome !== 'gone')
    if (outcome === 'refused') await expect(cluster.stop(30_000)).rejects.toThrow('nothing proves')
    else expect(await cluster.stop(30_000)).toEqual([])
    if (outcome === 'stopped') expect(await exit).toEqual([null, 'SIGTERM'])
    else await expectUntouched(child)
  })
})

// These use the same stand-ins. On Windows, portable-tour.slow.test.ts covers discovery.
describe.skipIf(process.platform === 'win32')('findLocalCluster', () => {
  beforeEach(() => {
    const child = startProcess(`serve --launch-id ${LAUNCH_ID}`)
    writeCluster([recordOf(child, OTHER_ID), recordOf(child, LAUNCH_ID), null, recordOf(child, LAUNCH_ID)])
  })

  it('some brokers are down -> the ports of the others', () => {
    expect(findLocalCluster(dataDir)).toEqual({ firstPort: 1, runningPorts: [2, 4] })
  })

  it('a copy, as in a cloned repository -> no ports', () => {
    cpSync(clusterFilePath(dataDir), clusterFilePath(join(dataDir, 'copy')))
    expect(findLocalCluster(join(dataDir, 'copy'))?.runningPorts).toEqual([])
  })

  it.runIf(process.geteuid?.() === 0)('the file of another user -> no cluster', () => {
    chownSync(clusterFilePath(dataDir), 1, 1)
    expect(findLocalCluster(dataDir)).toBeNull()
  })

  it.each([
    ['"port": 2', '"port": "2,broker.invalid:2"'],
    ['"id": 2', '"id": "2/../.."'],
    ['"pid": ', '"pid": -'],
    [LAUNCH_ID, ''],
    ['{', 'text'],
  ])('%s replaced by %j -> no cluster, and loading it fails', (valid, invalid) => {
    const path = clusterFilePath(dataDir)
    writeFileSync(path, readFileSync(path, 'utf8').replace(valid, invalid))
    expect(findLocalCluster(dataDir)).toBeNull()
    expect(() => LocalCluster.load(dataDir)).toThrow('cannot be read')
  })
})

describe('stop file', () => {
  it('a request -> reaches only its own launch, which removes it', async () => {
    const node = join(dataDir, 'node-1')
    requestStop(node, OTHER_ID)
    expect(await takeStopRequest(node, LAUNCH_ID)).toBe(false)
    const requested = whenStopRequested(node, LAUNCH_ID, new AbortController().signal)
    requestStop(node, LAUNCH_ID)
    await requested
    expect(existsSync(stopFilePath(node))).toBe(false)
  })
})

it.each([
  ['a node of another cluster', { ready: true }, false, true],
  ['a node that is starting', { ready: false }, false, true],
  ['a node of the local cluster', { ready: true }, true, false],
  ['another program', { page: 1 }, false, false],
])(
  'the default port has %s -> a notice only for another cluster',
  async (_name, body, isLocal, hasNotice) => {
    const port = (await freePorts(1))[0]!
    const server = createServer((_request, response) => response.end(JSON.stringify(body)))
    onTestFinished(() => void server.close())
    await once(server.listen(port, '127.0.0.1'), 'listening')
    const local = { firstPort: 1, runningPorts: isLocal ? [1, port] : [1] }
    expect(await otherClusterNotice(local, port, '--port')).toEqual(
      hasNotice
        ? expect.stringContaining(`(127.0.0.1:1). Another cluster responds at 127.0.0.1:${port};`)
        : null,
    )
  },
)
