import { describe, expect, it } from 'vitest'
import { readConfig } from '../../../src/server/config.ts'
import type { ConfigSource } from '../../../src/server/config-sources.ts'
import {
  deriveKafkaHost,
  interBrokerEndpoint,
  planListeners,
  resolveAdvertisedUrl,
} from '../../../src/server/listeners/listener-plan.ts'
import { NetworkExposureCheck } from '../../../src/server/security/exposure.ts'

const read = (flags: ConfigSource) => readConfig({ flags, environment: {}, file: null })

const TWO = { listeners: 'IN://:7101,OUT://:7201' }
const KAFKA = { 'kafka.listeners': 'IN://:9092,OUT://:9192' }
const CERTIFICATE = { 'ssl.certificate.location': 'c.pem', 'ssl.key.location': 'k.pem' }
const ALLOW = { 'allow.plaintext.listeners': true }
const MAP = 'listener.security.protocol.map'

describe('the listener settings', () => {
  it.each([
    ['listeners', ' in://:7101 , Out://[::1]:7201,\r\n', 'IN://:7101,OUT://[::1]:7201'],
    ['advertised.listeners', 'in=ws://A:1/ out=WSS://b/broker-1', 'IN://a:1,OUT=wss://b:443/broker-1'],
    ['kafka.advertised.listeners', 'out://[::1]:9', 'OUT://[::1]:9'],
    [MAP, 'in:plaintext', 'IN:PLAINTEXT'],
    ['inter.broker.listener.name', ' out ', 'OUT'],
    ['advertised.url', 'wss://a/x/broker-1/', 'wss://a:443/x/broker-1/'],
    ['controller.quorum.voters', '1@ws://a/b-1,2@wss://a/b-2', '1@ws://a:80/b-1,2@wss://a:443/b-2'],
  ] as const)('%s: %j -> %s, which reads as itself', (name, given, canonical) => {
    for (const text of [given, canonical])
      expect(read({ ...TWO, ...KAFKA, [name]: text }).texts[name]).toBe(canonical)
  })

  const nine = Array.from({ length: 9 }, (_, i) => `L${i}://:0`).join()
  it.each<[ConfigSource, string]>([
    [{ listeners: '7101' }, 'listeners: "7101" is not of the form NAME://host:port'],
    [{ listeners: 'ws://a:1' }, 'is not of the form NAME://host:port'],
    [{ listeners: 'A://:70000' }, 'a port from 0 to 65535'],
    [{ listeners: 'A://::1:7101' }, 'an IPv6 address in brackets'],
    [{ listeners: '1A://:1' }, 'must begin with a listener name'],
    [{ listeners: ',' }, 'has no entry'],
    [{ listeners: 'a://:1,A://:2' }, 'names A twice'],
    [{ listeners: nine }, 'more than 8 entries'],
    [{ listeners: 'A://:1,B://0.0.0.0:1' }, 'the listener A and the listener B both use port 1'],
    [
      { ...TWO, 'kafka.listener.port': 7201 },
      'listeners: the listener OUT and the Kafka listener both use port 7201',
    ],
    [{ 'kafka.listeners': 'A://:7101' }, 'kafka.listeners: the listener and the Kafka listener A both use'],
    [{ ...TWO, 'listener.port': 1 }, 'listeners: cannot be combined with listener.port'],
    [{ ...KAFKA, 'kafka.listener.port': -1 }, 'cannot be combined with kafka.listener.port'],
    [{ ...KAFKA, 'kafka.advertised.host': 'a' }, 'remove that, and use kafka.advertised.listeners'],
    [{ listeners: 'PLAINTEXT://:7101' }, 'move it to kafka.listeners'],
    [{ listeners: 'INTERNAL://:29092,CONTROLLER://:9093' }, 'move it to kafka.listeners'],
    [{ 'advertised.listeners': 'PLAINTEXT://a:9092' }, 'Kafka clients get kafka.advertised.listeners'],
    [
      { ...TWO, 'advertised.listeners': 'OUTT://a:1' },
      'OUTT is not in listeners; add it there, or use IN or OUT',
    ],
    [{ ...TWO, 'kafka.advertised.listeners': 'OUT://a:1' }, 'OUT is not in kafka.listeners; define it there'],
    [{ ...KAFKA, 'inter.broker.listener.name': 'IN' }, 'inter.broker.listener.name: IN is not in listeners'],
    [{ ...TWO, [MAP]: 'OUTT:SSL' }, 'OUTT is not in listeners or kafka.listeners'],
    [{ ...TWO, [MAP]: 'OUT:TLS' }, 'one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL'],
    [{ ...TWO, 'advertised.listeners': 'OUT://0.0.0.0:1' }, 'has a wildcard address'],
    [{ ...KAFKA, 'kafka.advertised.listeners': 'OUT://[::]:1' }, 'has a wildcard address'],
    [{ ...TWO, 'advertised.listeners': 'OUT://:1' }, 'with a host and a port'],
    [{ ...TWO, 'advertised.listeners': 'OUT=wss://me:secret@a/b' }, '"OUT=wss://...@a/b" is not of the form'],
    [{ ...KAFKA, 'kafka.advertised.listeners': 'OUT://a:1/b' }, "Kafka's protocol has no paths"],
    [{ 'advertised.url': 'ws://a/b/../c' }, 'must have a path of letters'],
    [{ 'advertised.url': `ws://a/${'b'.repeat(500)}` }, 'fewer than 500 characters'],
    [{ ...TWO, 'advertised.listeners': 'IN://a:1', 'advertised.url': 'a:1' }, 'and so does advertised.url'],
    [{ ...TWO, 'controller.quorum.voters': '1@a:7201' }, 'or set inter.broker.listener.name=OUT'],
    [{ ...TWO, [MAP]: 'OUT:SSL' }, 'uses SSL, which needs a certificate'],
    [{ 'kafka.listeners': 'SSL://:9093' }, 'kafka.listeners: the listener SSL uses SSL, which needs'],
    [{ ...TWO, [MAP]: 'OUT:SASL_PLAINTEXT' }, 'with login=off its clients need not authenticate'],
    [{ ...TWO, ...CERTIFICATE, [MAP]: 'OUT:SASL_SSL', login: 'optional' }, 'set login=required'],
    [{ ...TWO, ...CERTIFICATE, [MAP]: 'OUT:PLAINTEXT', 'ssl.client.auth': 'required' }, 'would bypass'],
    [{ ...TWO, [MAP]: 'IN:PLAINTEXT', 'security.inter.broker.protocol': 'SSL' }, 'remove that setting'],
  ])('%j -> refused', (flags, message) => {
    expect(() => read(flags)).toThrow(message)
  })

  it('a conflict between a file and the environment -> names the line and the variable', () => {
    const file = { path: 'node.yaml', values: TWO, lines: { listeners: 4 } }
    expect(() => readConfig({ flags: {}, environment: { VLTAVA_LISTENER_PORT: '1' }, file })).toThrow(
      'node.yaml, line 4, listeners: cannot be combined with listener.port (environment VLTAVA_LISTENER_PORT)',
    )
  })

  it.each<[ConfigSource, string, number, boolean]>([
    [{}, '127.0.0.1', 7101, false],
    [{ ...CERTIFICATE, 'listener.host': '::', 'listener.port': 5 }, '::', 5, true],
    [{ listeners: 'A://:9092', 'kafka.listener.port': -1 }, '127.0.0.1', 9092, false],
    [{ listeners: 'A://a:1,B://b:1', 'inter.broker.listener.name': 'b' }, 'b', 1, false],
    [{ ...TWO, ...CERTIFICATE, [MAP]: 'IN:PLAINTEXT' }, '127.0.0.1', 7101, false],
  ])('the inter-broker listener of %j', (flags, host, port, isTls) => {
    expect(interBrokerEndpoint(read(flags))).toEqual({ host, port, isTls })
  })

  it('allow.plaintext.listeners -> opens only the listeners that the map does not list', () => {
    const config = read({ ...TWO, ...CERTIFICATE, ...ALLOW, [MAP]: 'OUT:SSL' })
    expect(planListeners(config, 'native').map(({ tls }) => tls)).toEqual(['optional', 'required'])
  })
})

describe('a listener without an advertised address', () => {
  it("on all addresses -> only the inter-broker listener takes the node's entry in the voters", () => {
    const config = read({ ...TWO, 'listener.host': '0.0.0.0', 'controller.quorum.voters': '1@a:7101' })
    const urls = planListeners(config, 'native').map((listener) =>
      resolveAdvertisedUrl(config, { port: listener.port, reachableHost: '10.0.0.5' }, listener),
    )
    expect(urls).toEqual([
      { url: 'ws://a:7101', isGuess: false },
      { url: 'ws://10.0.0.5:7201', isGuess: true },
    ])
  })

  it.each([
    ['0.0.0.0', '0.0.0.0', 'wss://a:443/b', 'a', false],
    ['10.0.0.2', '0.0.0.0', 'ws://a:1', '10.0.0.2', false],
    ['0.0.0.0', '127.0.0.1', 'ws://127.0.0.1:1', '127.0.0.1', true],
  ])('for Kafka on %s, beside a native one on %s at %s -> %s', (bound, nativeHost, url, host, isGuess) => {
    const [kafka] = planListeners(read({ 'kafka.listeners': `A://${bound}:1` }), 'kafka')
    expect(deriveKafkaHost(kafka!, { host: nativeHost, url, isGuess: false })).toEqual({ host, isGuess })
  })
})

describe('a listener without TLS outside loopback', () => {
  const OPEN = { listeners: 'IN://:7101,OUT://0.0.0.0:7201' }
  const check = (flags: ConfigSource) => new NetworkExposureCheck(read(flags))

  it.each<[ConfigSource, RegExp]>([
    [{ ...OPEN, login: 'required' }, /^listeners: .* \(listener OUT\) without TLS, because logins are on/],
    [
      { 'kafka.listeners': 'OUT://0.0.0.0:9092', login: 'optional' },
      /^kafka\.listeners: .*Kafka listener OUT/,
    ],
    [
      { ...OPEN, ...CERTIFICATE, [MAP]: 'OUT:PLAINTEXT' },
      /Set OUT:SSL in .*, or allow\.plaintext\.listeners=true/,
    ],
  ])('%j -> refused', (flags, message) => {
    expect(() => check(flags)).toThrow(message)
  })

  it.each<[ConfigSource, readonly string[]]>([
    [{ [MAP]: 'IN:PLAINTEXT' }, []],
    [{ [MAP]: 'OUT:SSL', ...ALLOW }, []],
    [{ [MAP]: 'IN:PLAINTEXT', ...ALLOW }, ['(listener OUT) without TLS too. Set OUT:SSL in']],
    [{ [MAP]: 'OUT:PLAINTEXT', ...ALLOW }, ['(listener OUT) without TLS, so the network can read']],
  ])('with a certificate, login and %j -> warnings %j', (flags, warnings) => {
    expect(check({ ...OPEN, ...CERTIFICATE, login: 'required', ...flags }).warnings).toEqual(
      warnings.map((text) => expect.stringContaining(text)),
    )
  })
})
