import { PassThrough } from 'node:stream'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { runCommand } from '../../src/cli/main.ts'
import { parseThrottle } from '../../src/cli/terminal/move-options.ts'
import { EXIT } from '../../src/cli/terminal/terminal.ts'
import { parseTime } from '../../src/cli/terminal/text-options.ts'
import type { Client } from '../../src/client/client.ts'
import { startCluster, type TestCluster } from '../../src/testing/index.ts'
import { capture } from './capture.ts'

let cluster: TestCluster
let client: Client

beforeAll(async () => {
  cluster = await startCluster({ brokers: 1, sockets: true, settings: { 'log.cleaner.backoff.ms': '2m' } })
  client = cluster.client()
})
afterAll(() => cluster.stop())

const vltava = (line: string): ReturnType<typeof capture> =>
  capture((terminal) => runCommand([...line.split(' '), '-b', cluster.bootstrap], terminal))

async function done(line: string): Promise<string> {
  const { code, text } = await vltava(line)
  expect(code, text).toBe(EXIT.done)
  return text
}

describe('units in commands', () => {
  it('topic create and config alter -> the metadata has plain numbers', async () => {
    await done('topic create orders -c retention.ms=7d -c segment.bytes=64MiB -c retention.bytes=-1')
    await done('config alter --topic orders --set segment.ms=1h30m --set cleanup.policy=compact')
    expect((await client.admin.describeTopic('orders')).configs).toEqual({
      'retention.ms': '604800000',
      'segment.bytes': '67108864',
      'retention.bytes': '-1',
      'segment.ms': '5400000',
      'cleanup.policy': 'compact',
    })
  })

  it('broker settings, at startup and dynamic -> each in its own unit', async () => {
    await done('config alter --broker 1 --set leader.imbalance.check.interval.seconds=10m')
    await done('config alter --all-brokers --set leader.replication.throttled.rate=20MB')
    const configs = await client.admin.brokers.describeConfigs(1)
    expect(Object.fromEntries(configs.map(({ name, value }) => [name, value]))).toMatchObject({
      'log.cleaner.backoff.ms': '120000',
      'leader.imbalance.check.interval.seconds': '600',
      'leader.replication.throttled.rate': '20000000',
    })
  })

  it('"no limit" -> is accepted where a config has it, and shown only on a terminal', async () => {
    await done('topic create endless -c retention.ms=1d')
    const run = (args: readonly string[], given = {}): ReturnType<typeof capture> =>
      capture((terminal) => runCommand([...args, '-b', cluster.bootstrap], terminal), given)
    expect(await run(['topic', 'alter', 'endless', '-c', 'retention.ms=no limit'])).toEqual({
      code: 0,
      text: 'Changed the configs of endless.\n',
    })
    expect(await done('config describe --topic endless')).toMatch(/^retention.ms +-1 /m)
    const stdout = Object.assign(new PassThrough(), { isTTY: true })
    await run(['config', 'describe', '--topic', 'endless'], { stdout })
    expect(String(stdout.read())).toMatch(/^retention.ms +no limit /m)
    expect(
      await done('config alter --broker 1 --set follower.replication.throttled.rate=unlimited --json'),
    ).toContain('"9007199254740991"')
    const refused = await vltava('config alter --topic endless --set segment.bytes=unlimited')
    expect([refused.code, refused.text]).toEqual([
      EXIT.usage,
      expect.stringContaining('segment.bytes needs a limit'),
    ])
  })

  it('flags of milliseconds and bytes -> take a unit', async () => {
    expect(parseThrottle('10MiB')).toBe(10_485_760)
    await done('bench produce load -n 1 --size 1KiB --linger 1ms -c retention.ms=1h')
    await done('produce load -p 0 --delivery-timeout 30s a')
    expect(await done('consume load -e -f %S,')).toContain('1024,')
  })

  it('a time ago beyond the safe integers -> 1970', () => {
    expect(parseTime('999999999w', 1e12)).toBe(0)
  })

  it.each([
    [
      'topic create t -c retention.ms=7GiB',
      'retention.ms must be a whole number of milliseconds or a duration such as 500ms, 30s, 15m, 12h, 7d or 2w, got "7GiB".',
    ],
    ['config alter --topic t --set segment.bytes=64m', 'bytes or a size such as 512KiB, 64MiB'],
    ['config alter --broker 1 --set leader.imbalance.check.interval.seconds=1500ms', 'which is 1.5 seconds'],
    ['topic create t -c segment.bytes=2GiB', 'from 14 to 2147483647, got "2147483648"'],
    ['topic create t -c flush.messages=1s', 'flush.messages must be a whole number of records'],
    ['topic create t -c retension.ms=7d', '"retension.ms"'],
    [
      'produce t --delivery-timeout 2d a',
      '86400000 (milliseconds), got "2d", which is 172800000 milliseconds',
    ],
    ['bench produce t --size 1s', '--size: must be an integer from 1 to 8388608 (bytes) or a size such as'],
  ])('%s -> a usage error that names what is accepted', async (line, message) => {
    expect(await vltava(line)).toEqual({
      code: EXIT.usage,
      text: expect.stringContaining(message) as unknown,
    })
  })
})
