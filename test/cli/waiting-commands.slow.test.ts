// A command that waits says why, and ends when it is interrupted.
import { once } from 'node:events'
import { PassThrough } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { runCommand } from '../../src/cli/main.ts'
import { LineSelection } from '../../src/cli/records/line-selection.ts'
import { ProduceRun, type ProduceRunOptions } from '../../src/cli/records/produce-run.ts'
import { EXIT, type Terminal } from '../../src/cli/terminal/terminal.ts'
import type { Producer } from '../../src/client/producer/producer.ts'
import { startCluster, type TestCluster } from '../../src/testing/index.ts'
import { makeHarness, watch } from '../client/harness.ts'

class TestTerminal implements Terminal {
  readonly stdin = new PassThrough()
  readonly stdout = new PassThrough()
  readonly stderr = new PassThrough({ encoding: 'utf8' })
  readonly env = {}
  readonly ctrlC = new AbortController()
  readonly interrupted = this.ctrlC.signal
  readonly requireGracefulStop = (): void => {}
  readonly isOutputClosed = (): boolean => false
  isErrorTty = false
  isInputTty = false

  /** The text of stderr since the last call. */
  said(): string {
    return (this.stderr.read(this.stderr.readableLength) as string | null) ?? ''
  }
}

describe('Ctrl-C while the broker is away', () => {
  let cluster: TestCluster
  const vltava = (command: string, terminal: Terminal, ...args: string[]): Promise<number> =>
    runCommand([command, 't', '-b', String(cluster.bootstrap), ...args], terminal)

  beforeEach(async () => {
    cluster = await startCluster({ brokers: 1, sockets: true })
    await cluster.client().admin.createTopic({ name: 't' })
  })
  afterEach(() => cluster.stop())

  it('produce, with a typed record that waits -> ends, and counts it as failed', async () => {
    const terminal = new TestTerminal()
    terminal.isInputTty = true
    const code = vltava('produce', terminal, '--delivery-timeout', '86400000')
    await once(terminal.stderr, 'readable')
    expect(terminal.said()).toContain('Ctrl-D ends the input')
    await cluster.kill(1)
    await once(terminal.stdin.end('one\n'), 'end')
    await nextTurn()
    terminal.ctrlC.abort()
    expect(await code).toBe(EXIT.interrupted)
    expect(terminal.said()).toMatch(/0 records acknowledged.*; 1 failed/)
  })

  it('consume -> ends', async () => {
    await cluster.client().producer().send({ topic: 't', value: 'one' })
    const terminal = new TestTerminal()
    const code = vltava('consume', terminal)
    await once(terminal.stdout, 'data')
    await cluster.kill(1)
    terminal.ctrlC.abort()
    expect(await code).toBe(EXIT.interrupted)
  })
})

it.each(['erase t ada', 'produce t -k ada --id a one'])(
  '%s on a full disk -> says why it waits',
  async (line) => {
    const cluster = await startCluster({ brokers: 1, sockets: true, storage: 'directory' })
    onTestFinished(() => cluster.stop())
    const { admin } = cluster.client()
    await admin.createTopic({ name: 't', configs: { 'key.index': 'true' } })
    const set = { 'log.disk.usage.max.percent': '1', 'log.disk.usage.warn.percent': '1' }
    await admin.brokers.alterConfigs({
      broker: null,
      set: { ...set, 'log.disk.reserve.bytes': String(2 ** 40) },
    })
    await vi.waitUntil(async () => (await admin.cluster.health()).status === 'unavailable', 20_000)
    const terminal = new TestTerminal()
    const code = runCommand([...line.split(' '), '-b', cluster.bootstrap], terminal)
    await once(terminal.stderr, 'readable')
    expect(terminal.said()).toMatch(/^Waiting for topic t, and trying again\. DISK_FULL: /)
    terminal.ctrlC.abort()
    expect(await code).toBe(EXIT.interrupted)
  },
)

describe('the reports of produce', () => {
  const STDIN = { file: undefined, progress: null, close: () => {} }
  const send = (
    terminal: Terminal,
    producer: Producer,
    source: ProduceRunOptions['source'] = STDIN,
  ): Promise<number> => {
    const lines = new LineSelection({ lines: [[1, Infinity]], doubt: null }, '', '')
    return new ProduceRun({
      topic: 't',
      partition: 0,
      terminal,
      producer,
      source,
      lines,
      verb: 'sent',
      isJson: false,
    }).run(terminal.stdin)
  }

  beforeEach(() => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
  })
  afterEach(() => {
    vi.useRealTimers()
  })

  it('the leader is away -> the reason every 10 s, until the record is acknowledged', async () => {
    const { clock, cluster, client } = await makeHarness()
    cluster.addTopic('t', [2])
    cluster.broker(2).kill()
    const terminal = new TestTerminal()
    const producer = client.producer()
    watch(producer.send({ topic: 't', value: 'one' }))
    const code = send(terminal, producer)
    const saidAfter = async (ms: number): Promise<string> => {
      await clock.run(ms)
      vi.advanceTimersByTime(ms)
      return terminal.said()
    }
    expect(await saidAfter(9_000)).toBe('')
    expect(await saidAfter(1_000)).toMatch(/^1 record waits, the first for 10 s: CONNECTION_FAILED: .*\n$/)
    expect(await saidAfter(10_000)).toMatch(/^1 record waits, the first for 20 s: .*\n$/)
    await cluster.broker(2).start()
    expect(await saidAfter(20_000)).toBe('')
    terminal.stdin.end()
    expect([await code, vi.getTimerCount()]).toEqual([EXIT.done, 0])
  })

  it.each([
    ['a pipe', '\r0 acknowledged, 0 records/s', false, STDIN],
    ['a person', '', true, STDIN],
    [
      'a file',
      '\r[##########----------]  50% 0 acknowledged, 0 records/s',
      true,
      { ...STDIN, file: 'a', progress: { fraction: 0.5, isVerifying: false } },
    ],
  ])('progress on a terminal, with input from %s -> %j', async (_source, shown, isInputTty, source) => {
    const { client } = await makeHarness()
    const terminal = new TestTerminal()
    terminal.isErrorTty = true
    terminal.isInputTty = isInputTty
    const code = send(terminal, client.producer(), source)
    vi.advanceTimersByTime(500)
    expect(terminal.said()).toBe(shown)
    terminal.stdin.end()
    await code
  })
})
