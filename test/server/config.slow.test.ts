import { describe, expect, it } from 'vitest'
import {
  NODE_SETTINGS,
  type NodeSetting,
  type NodeSettingName,
} from '../../src/core/metadata/settings/node-settings.ts'
import { readConfig } from '../../src/server/config.ts'
import type { ConfigSources } from '../../src/server/config-sources.ts'
import { environmentVariable } from '../../src/server/setting-names.ts'

const NONE: ConfigSources = { flags: {}, environment: {}, file: null }

describe('readConfig', () => {
  it('nothing given -> the defaults of the table, one node alone with both roles', () => {
    const config = readConfig(NONE)
    expect(config.integers['broker.session.timeout.ms']).toBe(3_000)
    expect(config.roles).toEqual({ broker: true, controller: true })
    expect(config.peers).toBeNull()
  })

  it('the command line wins over the environment, that over the file', () => {
    const file = {
      path: 'f.yaml',
      values: { 'node.id': 1, 'listener.port': 1, 'replica.lag.time.max.ms': 1_000 },
    }
    const environment = { VLTAVA_NODE_ID: '2', VLTAVA_LISTENER_PORT: '2' }
    const { integers } = readConfig({ flags: { 'node.id': '3' }, environment, file })
    expect([integers['node.id'], integers['listener.port'], integers['replica.lag.time.max.ms']]).toEqual([
      3, 2, 1_000,
    ])
  })

  it.each(Object.entries(NODE_SETTINGS) as [NodeSettingName, NodeSetting][])(
    '%s: default within its own rule, environment name known',
    (name, row) => {
      expect(environmentVariable(name)).toMatch(/^VLTAVA_[A-Z0-9_]+$/)
      if (row.type === 'integer') {
        expect(row.fallback).toBeGreaterThanOrEqual(row.min)
        expect(row.fallback).toBeLessThanOrEqual(row.max)
        expect(() => readConfig({ ...NONE, flags: { [name]: String(row.max + 1) } })).toThrow(
          `${name}: must be an integer from ${row.min} to ${row.max}`,
        )
        expect(() => readConfig({ ...NONE, environment: { [environmentVariable(name)]: 'x' } })).toThrow(
          environmentVariable(name),
        )
      } else if (row.pattern !== undefined && row.fallback !== null) {
        expect(row.fallback).toMatch(row.pattern.regex)
      }
    },
  )

  it('broker.rack: any of the places -> the text, without one null; a name that is none -> refused', () => {
    expect(readConfig(NONE).texts['broker.rack']).toBe(null)
    const file = { path: 'f.yaml', values: { 'broker.rack': 7 } }
    expect(readConfig({ ...NONE, file }).texts['broker.rack']).toBe('7')
    const environment = { VLTAVA_BROKER_RACK: 'eu-central-1a' }
    expect(readConfig({ ...NONE, environment, file }).texts['broker.rack']).toBe('eu-central-1a')
    expect(() => readConfig({ ...NONE, flags: { 'broker.rack': 'a ' } })).toThrow(
      /^broker\.rack: must be 1 to 249 printable ASCII characters without blanks at the ends.*got "a "/,
    )
  })

  it('an unknown name in the file -> an error with the file, the name and the known names', () => {
    const file = { path: 'f.yaml', values: { 'no.such': 1 } }
    expect(() => readConfig({ ...NONE, file })).toThrow(/f\.yaml: unknown setting "no\.such".*node\.id/)
    expect(() => readConfig({ ...NONE, file: { path: 'f', values: { toString: 1 } } })).toThrow(
      'unknown setting',
    )
  })

  it('roles and voters must fit together', () => {
    const voters = { 'controller.quorum.voters': '1@h:1,2@h:2' }
    expect(() => readConfig({ ...NONE, flags: { ...voters, 'node.id': '3' } })).toThrow(
      'does not name this node (3)',
    )
    expect(() => readConfig({ ...NONE, flags: { 'process.roles': 'broker' } })).toThrow('--peers')
    expect(() =>
      readConfig({ ...NONE, flags: { ...voters, 'node.id': '2', 'process.roles': 'broker' } }),
    ).toThrow('names this node (2)')
    expect(
      readConfig({ ...NONE, flags: { ...voters, 'node.id': '3', 'process.roles': 'broker' } }).roles,
    ).toEqual({ broker: true, controller: false })
    expect(() => readConfig({ ...NONE, flags: { 'controller.quorum.voters': '1@h:1,1@h:2' } })).toThrow(
      'twice',
    )
  })

  it('a session shorter than two heartbeats -> refused, both are named', () => {
    expect(() => readConfig({ ...NONE, flags: { 'broker.session.timeout.ms': '900' } })).toThrow(
      /broker\.session\.timeout\.ms.*500.*900/,
    )
  })
})

describe('relations', () => {
  it('quorum heartbeats rarer than twice per election timeout -> refused, both are named', () => {
    const flags = {
      'controller.quorum.heartbeat.interval.ms': '600',
      'controller.quorum.election.timeout.ms': '1000',
    }
    expect(() => readConfig({ ...NONE, flags })).toThrow(/election\.timeout\.ms.*600.*1000/)
  })
})

describe('an empty value', () => {
  const settings = Object.entries(NODE_SETTINGS) as [NodeSettingName, NodeSetting][]
  const refused: readonly string[] = ['controller.quorum.voters', 'cluster.secret', 'cluster.secret.file']

  it.each(settings.filter(([name]) => !refused.includes(name)))(
    '%s: not set, in every place',
    (name, row) => {
      for (const empty of ['', '  ', '\r']) {
        const config = readConfig({
          flags: { [name]: empty },
          environment: { [environmentVariable(name)]: empty },
          file: { path: 'f.yaml', values: { [name]: empty } },
        })
        expect({ ...config.integers, ...config.texts }[name]).toBe(row.fallback)
        expect(config.named.has(name)).toBe(false)
      }
    },
  )

  it('the next place counts', () => {
    const file = { path: 'f.yaml', values: { 'listener.host': '10.0.0.1' } }
    const { texts } = readConfig({ flags: {}, environment: { VLTAVA_LISTENER_HOST: '' }, file })
    expect(texts['listener.host']).toBe('10.0.0.1')
  })

  it.each(refused)('%s: refused, or the node would form a cluster of its own', (name) => {
    const variable = environmentVariable(name as NodeSettingName)
    expect(() => readConfig({ ...NONE, environment: { [variable]: '' } })).toThrow(
      `environment ${variable}: is empty`,
    )
    expect(() => readConfig({ ...NONE, flags: { [name]: ' ' } })).toThrow(`${name}: is empty`)
  })
})

describe('the secret', () => {
  const [file, text] = ['cluster.secret.file', 'cluster.secret'] as const
  const inFile = { path: 'f.yaml', values: { [file]: '/from-file' } }
  it.each<[string, ConfigSources, readonly [string | null, string | null]]>([
    [
      'the environment wins over the file',
      { ...NONE, environment: { VLTAVA_CLUSTER_SECRET: 'a' }, file: inFile },
      [null, 'a'],
    ],
    [
      'the command line wins over both',
      { flags: { [file]: '/a' }, environment: { VLTAVA_CLUSTER_SECRET: 'a' }, file: inFile },
      ['/a', null],
    ],
    ['of one place, the file wins', { ...NONE, flags: { [file]: '/a', [text]: 'a' } }, ['/a', null]],
    [
      'an empty one beside another does not count',
      { ...NONE, environment: { VLTAVA_CLUSTER_SECRET: '' }, file: inFile },
      ['/from-file', null],
    ],
    ['none', NONE, [null, null]],
  ])('%s', (_what, sources, expected) => {
    const { texts } = readConfig(sources)
    expect([texts[file], texts[text]]).toEqual(expected)
  })
})

describe('lists, addresses and names as people type them', () => {
  const read = (name: NodeSettingName, value: string) => readConfig({ ...NONE, flags: { [name]: value } })

  it.each([
    '1@a:1,2@[::1]:2,3@wss://c:3',
    ' 1@A:1, 2@ws://[::1]:2/ , 3@wss://c:3,',
    '1@a:1 2@[::1]:2\n3@WSS://c:3\r\n',
  ])('voters: %j', (list) => {
    const { peers, texts } = read('controller.quorum.voters', list)
    expect(peers).toEqual([
      { nodeId: 1, url: 'ws://a:1' },
      { nodeId: 2, url: 'ws://[::1]:2' },
      { nodeId: 3, url: 'wss://c:3' },
    ])
    expect(texts['controller.quorum.voters']).toBe('1@a:1,2@[::1]:2,3@wss://c:3')
  })

  it.each(['1@a', '1@a:0', '1@a:99999', '1@::1:7101', '1@http://a:1', 'a:1', '9999999999@a:1', '1@a:1/path'])(
    'voters: %j is refused by its name',
    (entry) => {
      expect(() => read('controller.quorum.voters', `1@b:1,${entry}`)).toThrow(
        `controller.quorum.voters: ${JSON.stringify(entry)} is no id@host:port`,
      )
    },
  )

  it.each<[NodeSettingName, string, string]>([
    [
      'allowed.origins',
      'https://A.example/, http://b.example:80 null',
      'https://a.example,http://b.example,null',
    ],
    ['process.roles', 'Controller, Broker', 'controller,broker'],
    ['log.level', 'WARN', 'warn'],
    ['listener.host', '[::1]', '::1'],
    ['advertised.url', 'Node-1:7101', 'ws://node-1:7101'],
    ['advertised.url', 'wss://node-1/', 'wss://node-1:443'],
    ['broker.rack', 'row-7\r', 'row-7'],
    ['log.dir', '/data\r\n', '/data'],
  ])('%s: %j -> %s', (name, given, text) => {
    expect(read(name, given).texts[name as 'log.dir']).toBe(text)
  })

  it.each<[NodeSettingName, string, RegExp]>([
    ['allowed.origins', 'https://a.example b.example', /^allowed\.origins: "b\.example" is no origin/],
    ['advertised.url', 'ws://a:99999', /^advertised\.url: "ws:\/\/a:99999" is no address/],
    ['advertised.url', 'ws://a:1/metrics', /^advertised\.url: .* has a path that the node serves itself/],
    ['process.roles', 'leader', /^process\.roles: must be "broker", "controller"/],
    ['log.level', 'loud', /^log\.level: must be debug, info/],
  ])('%s: %j is refused', (name, given, message) => {
    expect(() => read(name, given)).toThrow(message)
  })
})
