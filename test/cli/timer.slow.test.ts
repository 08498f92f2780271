import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { runCommand } from '../../src/cli/main.ts'
import { EXIT } from '../../src/cli/terminal/terminal.ts'
import { startCluster, type TestCluster } from '../../src/testing/index.ts'
import { capture } from './capture.ts'

let cluster: TestCluster

beforeAll(async () => {
  const settings = { 'timer.topic.num.partitions': 2, 'transaction.state.log.num.partitions': 1 }
  cluster = await startCluster({ brokers: 1, sockets: true, settings })
  for (const name of ['t', 'u', 'v']) await cluster.client().admin.createTopic({ name })
})
afterAll(() => cluster.stop())

const vltava = (line: string) =>
  capture((terminal) => runCommand([...line.split(' '), '-b', cluster.bootstrap], terminal))
const jsonLines = (text: string): Record<string, unknown>[] =>
  text.match(/^[{[].*/gm)?.map((line) => JSON.parse(line)) ?? []
const listed = async (args: string) => jsonLines((await vltava(`timer list ${args} --json`)).text)

describe('vltava produce --delay, and vltava timer', () => {
  it('records with a delay -> their ids in input order; listed, counted, replaced and cancelled', async () => {
    expect((await vltava('timer list')).text).toContain('No timer is pending')
    const { text } = await vltava('produce t --delay 1h -K : a:1 b:22 c:333 d:4444')
    const ids = text.match(/^[\da-f]{24}$/gm)!
    const timers = await listed('t')
    expect(ids.map((id) => timers.find(({ timerId }) => timerId === id)?.['key'])).toEqual([
      'a',
      'b',
      'c',
      'd',
    ])
    const at = new Date(Date.now() + 600_000).toISOString()
    for (const when of ['--delay 2h', `--at ${at}`]) {
      const summary = await vltava(`produce t ${when} --timer-id x\u202e -k k\u001b --json hello`)
      expect(jsonLines(summary.text)).toMatchObject([{ records: 1, timerIds: ['x\u202e'] }])
    }
    expect(await listed('--id x\u202e')).toMatchObject([{ topic: 't', dueMs: Date.parse(at), valueBytes: 5 }])
    const first = (await vltava('timer list t --limit 1')).text
    expect(first).toMatch(/\nt +x\\u202e +\S+Z +[\d.]+ min +- +5 +k\\\w+\n/)
    expect(first).toContain('Stopped after 1 timer')
    expect((await vltava('timer list')).text).toMatch(/\nt +5 +0 /)

    expect((await vltava(`timer cancel t ${ids.join(' ')}`)).code).toBe(EXIT.done)
    const again = await vltava(`timer cancel t ${ids[0]} x\u202e --json`)
    expect([again.code, ...jsonLines(again.text)]).toMatchObject([
      EXIT.failed,
      [{ outcome: 'not-found' }, { outcome: 'cancelled' }],
    ])
    expect(await listed('t')).toEqual([])
  })

  it('JSON input with an old timestamp, at a time that has passed -> says so, and publishes with a new timestamp', async () => {
    const { code, text } = await vltava('produce u --at 2020-01-01 --input json {"value":"v","timestamp":5}')
    expect([code, text]).toEqual([EXIT.done, expect.stringContaining('published at once')])
    const [record] = jsonLines((await vltava('consume u --from beginning -n 1 --json')).text)
    expect(record).toMatchObject({ value: 'v', timestamp: expect.toSatisfy((ms: number) => ms > 5) })
  })

  it('timer schedule -> listed with its pattern, next run and principal until it is cancelled', async () => {
    const created = await vltava(
      'timer schedule v s hi --cron @yearly --time-zone Asia/Tokyo --skip-if-late 100s -k ada -H a=b --json',
    )
    expect(jsonLines(created.text)).toEqual([
      { topic: 'v', timerId: 's', dueMs: (await listed('v'))[0]!['dueMs'] },
    ])
    expect((await vltava('timer list --schedules')).text).toMatch(
      /\nv +s +\d+-12-31T15:00:00Z .* ada +User:ANONYMOUS +@yearly \(Asia\/Tokyo\), unless 100s late\n/,
    )
    expect((await vltava('timer cancel v s')).code).toBe(EXIT.done)
    expect(await listed('--schedules')).toEqual([])
  })

  it.each([
    ['timer schedule v s a', EXIT.usage, 'either --cron or --every'],
    ['timer schedule v s a --every 5', EXIT.usage, 'from 1s to 366d'],
    ['timer schedule v s a --every 1d --time-zone UTC', EXIT.usage, 'needs --cron'],
    ['timer schedule v s a --every 1d -H a=1 -H a=2', EXIT.usage, 'given twice'],
    ['timer schedule v s a --cron daily', EXIT.failed, 'invalid cron pattern'],
    ['timer schedule nope s a --every 1d', EXIT.failed, 'does not exist'],
    ['produce v --delay 600 a', EXIT.usage, 'a duration such as'],
    ['produce v --delay 400d a', EXIT.usage, 'at most 366 d'],
    ['produce v --at 10m a', EXIT.usage, 'use --delay'],
    ['produce v --at tomorrow a', EXIT.usage, 'a date or time'],
    ['produce v --at 2999-01-01 a', EXIT.usage, 'at most 366 d ahead'],
    ['produce v --at 2020-01-01 --delay 1s a', EXIT.usage, 'not both'],
    ['produce v --timer-id a a', EXIT.usage, 'needs --delay or --at'],
    ['produce v --delay 1s --timer-id a a b', EXIT.usage, 'names one record'],
    ['produce v --delay 1s --print-token a', EXIT.usage, 'needs offsets'],
    ['produce nope --delay 1s a', EXIT.failed, 'does not exist'],
    ['timer list nope', EXIT.failed, 'does not exist'],
    ['timer cancel nope a', EXIT.failed, 'does not exist'],
    ['timer cancel v a\tb', EXIT.usage, 'without control characters'],
  ])('%s -> exit code %d: %s', async (line, code, message) => {
    expect(await vltava(line)).toMatchObject({ code, text: expect.stringContaining(message) })
  })
})
