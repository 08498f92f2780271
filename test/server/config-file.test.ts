import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type NodeConfig, readConfig } from '../../src/server/config.ts'
import { readConfigFile } from '../../src/server/config-file.ts'

let directory = ''
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'vltava-config-'))
})
afterAll(() => rm(directory, { recursive: true, force: true }))

async function read(content: string | Uint8Array): Promise<NodeConfig> {
  const path = join(directory, 'node.yaml')
  await writeFile(path, content)
  return readConfig({ flags: {}, environment: {}, file: await readConfigFile(path) })
}

describe('durations and sizes', () => {
  it('in a file -> converted to the unit of each setting', async () => {
    const { integers } = await read(
      'broker.session.timeout.ms: 4.5s\noffsets.retention.minutes: 30d\nlog: { journal.bytes: 128 MiB }\n',
    )
    expect(integers).toMatchObject({
      'broker.session.timeout.ms': 4_500,
      'offsets.retention.minutes': 43_200,
      'log.journal.bytes': 2 ** 27,
    })
  })

  it('in the environment and in flags -> the same', () => {
    const environment = { VLTAVA_LEADER_IMBALANCE_CHECK_INTERVAL_SECONDS: '1h\r' }
    const { integers } = readConfig({ flags: { 'log.disk.reserve.bytes': '2GB' }, environment, file: null })
    expect(integers).toMatchObject({
      'leader.imbalance.check.interval.seconds': 3_600,
      'log.disk.reserve.bytes': 2e9,
    })
  })

  it.each([
    ['offsets.retention.minutes: 90s', /line 1, offsets.retention.minutes: .*which is 1.5 minutes/],
    ['log.journal.bytes: 64m', /or a size such as 512KiB.*got "64m"/],
    ['broker.session.timeout.ms: 1h', /from 50 to 600000 .*which is 3600000 milliseconds/],
    ['num.partitions: 3s', /must be an integer from 1 to 10000, got "3s"/],
  ])('%s -> refused', async (line, message) => {
    await expect(read(line)).rejects.toThrow(message)
  })
})

describe('text settings of a file', () => {
  it.each([
    ['0101', '0101'],
    ['1_000', '1_000'],
    ['1e3', '1e3'],
    ['0x10', '0x10'],
    ['.5', '.5'],
    ['1.10', '1.10'],
    ['yes', 'yes'],
    ['NO', 'NO'],
    ['true', 'true'],
    ['TRUE', 'TRUE'],
    ['2024-01-01', '2024-01-01'],
    ['12345678901234567890', '12345678901234567890'],
    ['"null"', 'null'],
    ["'~'", '~'],
    ['  a b  # a comment', 'a b'],
    ['|\n  row-7\n', 'row-7'],
    ['!!str 7', '7'],
  ])('broker.rack: %s keeps what is written', async (written, text) => {
    expect((await read(`broker.rack: ${written}\n`)).texts['broker.rack']).toBe(text)
  })

  it.each(['', '""', "'  '", 'null', '~', 'Null'])('broker.rack: %s is not set', async (written) => {
    const config = await read(`broker.rack: ${written}\nnode.id: 1\n`)
    expect(config.texts['broker.rack']).toBeNull()
    expect(config.named.has('broker.rack')).toBe(false)
  })

  it.each([
    ['authorizer', 'True', 'on'],
    ['authorizer', 'false', 'off'],
    ['login', 'false', 'off'],
    ['allow.plaintext.listeners', 'off', 'false'],
    ['security.inter.broker.protocol', 'SASL_SSL', 'ssl'],
  ] as const)('%s: %s means %s', async (name, written, text) => {
    expect((await read(`${name}: ${written}\n`)).texts[name]).toBe(text)
  })

  it('a secret of digits keeps all of them', async () => {
    const digits = '00012345678901234567890'
    expect((await read(`cluster.secret: ${digits}\n`)).texts['cluster.secret']).toBe(digits)
  })
})

describe('other forms of a file', () => {
  it.each([
    ['1e3', 1_000],
    ['0x3e8', 1_000],
    ['"1000"', 1_000],
    ['1000 ', 1_000],
  ])('a number as %s: %d', async (written, number) => {
    const { integers } = await read(`listener.port: ${written}\n`)
    expect(integers['listener.port']).toBe(number)
  })

  it('lists, names in capitals and names inside names', async () => {
    const { texts, peers, integers } = await read(`
process.roles: [Broker, Controller]
log:
  level: Info
  dir: /data
  disk: { usage: { warn.percent: 80 } }
controller.quorum.voters:
  - 1@a:1
  - 2@[::1]:2
allowed.origins: ['https://A.example/', 'https://b.example:443']
`)
    expect(texts['process.roles']).toBe('broker,controller')
    expect(texts['log.level']).toBe('info')
    expect(texts['log.dir']).toBe('/data')
    expect(integers['log.disk.usage.warn.percent']).toBe(80)
    expect(peers).toEqual([
      { nodeId: 1, url: 'ws://a:1' },
      { nodeId: 2, url: 'ws://[::1]:2' },
    ])
    expect(texts['allowed.origins']).toBe('https://a.example,https://b.example')
  })

  it('a name inside one that is a setting as well', async () => {
    const { texts } = await read('cluster:\n  secret:\n    file: /run/secret\n')
    expect(texts['cluster.secret.file']).toBe('/run/secret')
  })

  const text = 'broker.rack: row-7\r\nlog.dir: /data\r\n'
  const utf16 = Buffer.from(text, 'utf16le')
  it.each<[string, Uint8Array]>([
    ['lines of Windows', Buffer.from(text)],
    ['lines of old editors', Buffer.from(text.replaceAll('\r\n', '\r'))],
    ['a byte-order mark', Buffer.concat([Buffer.from([0xef, 0xbb, 0xbf]), Buffer.from(text)])],
    ['UTF-16', Buffer.concat([Buffer.from([0xff, 0xfe]), utf16])],
    ['UTF-16 without a mark', utf16],
    ['UTF-16, big end first', Buffer.concat([Buffer.from([0xfe, 0xff]), Buffer.from(utf16).swap16()])],
    ['UTF-16, big end first, without a mark', Buffer.from(utf16).swap16()],
    [
      'a comment in an old code page',
      Buffer.concat([Buffer.from([0x23, 0x20, 0xfc, 0x0a]), Buffer.from(text)]),
    ],
    ['JSON', Buffer.from('{"broker.rack": "row-7", "log": {"dir": "/data"}}')],
  ])('%s', async (_what, bytes) => {
    const { texts } = await read(bytes)
    expect([texts['broker.rack'], texts['log.dir']]).toEqual(['row-7', '/data'])
  })
})

describe('mistakes in a file', () => {
  it.each<[string, string | Uint8Array, RegExp]>([
    [
      'a number',
      'log.dir: /data\nlistener.port: 99999\n',
      /node\.yaml, line 2, listener\.port: .*0 to 65535, got 99999$/,
    ],
    [
      'an unknown name',
      'node.id: 1\npeers: 1@a:1\n',
      /line 2: unknown setting "peers" \(did you mean controller\.quorum\.voters\?\)/,
    ],
    [
      'a letter too many',
      'brokers.rack: a\n',
      /line 1: unknown setting "brokers\.rack" \(did you mean broker\.rack\?\)/,
    ],
    ['a name twice', 'node.id: 1\nnode.id: 2\n', /line 2, column 1: .*unique/],
    [
      'a name twice, once inside',
      'log.dir: /a\nlog:\n  dir: /b\n',
      /line 3: log\.dir is set in line 1 already/,
    ],
    ['a tab', 'log:\n\tdir: /a\n', /line 2, column 1: is not valid YAML: .*tab/],
    ['a line too far left', 'log:\n  dir: /a\n level: info\n', /line 3, column 1: .*wrong column/],
    ['a line too far right', 'node.id: 1\n  log.dir: /a\n', /line 1, column 10: .*next line .*wrong column/],
    ['a first line too far right', '  node.id: 1\nlog.dir: /a\n', /line 2, column 1: .*wrong column/],
    ['no blank behind the colon', 'node.id:1\nlog.dir: /a\n', /line 1, column 1: .*colon and a blank/],
    ['no colon', 'node.id: 1\nlog.dir /a\n', /line 2, column 1: .*colon and a blank/],
    ['a path of Windows', 'log.dir: "C:\\data"\n', /line 1, column 13: .*use single quotes/],
    ['a list for one value', 'log.dir: [/a, /b]\n', /line 1: log\.dir must be one value/],
    ['an alias that leads to itself', 'log: &x\n  dir: *x\n', /line 2: log\.dir must be one value/],
    ['a name of every object', 'toString: 1\n', /line 1: unknown setting "toString"/],
    ['a no-break space', 'log.dir:\u00a0/a\nnode.id: 1\n', /line 1, column 1: .*no-break space/],
    [
      'a voter',
      'controller.quorum.voters: [1@a:1, 2@b]\n',
      /line 1, controller\.quorum\.voters: "2@b" is no id@host:port/,
    ],
    [
      'an empty list of voters',
      'controller.quorum.voters:\n',
      /line 1, controller\.quorum\.voters: is empty/,
    ],
    ['an origin', 'allowed.origins: a.example\n', /allowed\.origins: "a\.example" is no origin/],
    [
      'an old code page',
      Buffer.from('log.dir: /daten-f\xfcr\n', 'latin1'),
      /line 1: log\.dir has characters that are no UTF-8/,
    ],
    ['no names', 'node.id=1\n', /names and values, such as "node\.id: 1"/],
    ['nothing', '', /names and values/],
  ])('%s: the message names it', async (_what, content, message) => {
    await expect(read(content)).rejects.toThrow(message)
  })

  it.each([
    'cluster.secret: *word-0123456789',
    'cluster.secret: "word-0123456789',
    'cluster.secret: [word-0123456789]',
    'cluster.secret: |word-0123456789',
    'cluster.secret: >-word-0123456789',
    'cluster.secret: !!word-0123456789',
    'cluster.secret: !word-0123456789',
    'cluster.secret: !w!word-0123456789',
    'cluster.secret: &word-0123456789',
    'cluster.secret: {word-0123456789}',
    'cluster.secret: }word-0123456789',
    'cluster.secret: "0123456789"word',
    'cluster.secret: "\\word-0123456789"',
  ])('a secret that cannot be read is refused and not shown: %s', async (content) => {
    const error = await read(`${content}\n`).catch((thrown: Error) => thrown)
    expect(error).toBeInstanceOf(Error)
    expect((error as Error).message).toMatch(/node\.yaml, line \d/)
    expect(inspect(error)).not.toContain('word')
  })
})

describe('settings of logins, rules and the console in a file', () => {
  it.each([
    ['super.users', '[User:a, "User:CN=b c,O=d"]', 'User:a;User:CN=b c,O=d'],
    ['super.users', '|\n  User:a\n  User:b;\n  User:c\n', 'User:a;User:b;User:c'],
    ['sasl.enabled.mechanisms', 'plain SCRAM-SHA-256', 'PLAIN,SCRAM-SHA-256'],
    ['sasl.enabled.mechanisms', '|\n  PLAIN,\n  OAUTHBEARER\n', 'PLAIN,OAUTHBEARER'],
    ['sasl.oauthbearer.expected.audience', '|\n  logs\n  My Shop\n', 'logs,My Shop'],
    ['console.enable', 'off', 'false'],
    ['auto.create.topics.enable', 'On', 'true'],
  ] as const)('%s: %j -> %s', async (name, written, value) => {
    expect((await read(`${name}: ${written}`)).texts[name]).toBe(value)
  })

  it('super users with only a blank between them -> refused, since they would count as one', async () => {
    await expect(read('super.users: User:a User:b')).rejects.toThrow('with semicolons')
  })

  it('a section whose lines are all comments -> sets nothing; an unknown one -> refused', async () => {
    expect([...(await read('node.id: 1\nssl:\n  # client.auth: required\n')).named]).toEqual(['node.id'])
    await expect(read('tls:\n')).rejects.toThrow('unknown setting')
  })
})
