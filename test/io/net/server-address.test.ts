import { describe, expect, it } from 'vitest'
import {
  hostInUrl,
  isLoopbackHost,
  isWildcardUrl,
  parseServerAddress,
} from '../../../src/io/net/server-address.ts'

describe('addresses of servers', () => {
  it.each([
    ['localhost', true],
    ['::1', true],
    ['127.0.0.1', true],
    ['127.8.9.10', true],
    ['127.example.com', false],
    ['127.0.0.1.example.com', false],
    ['128.0.0.1', false],
  ])('%s is a loopback host: %s', (host, expected) => {
    expect(isLoopbackHost(host)).toBe(expected)
  })

  it.each([
    ['host:7101', 'ws://host:7101'],
    ['Host:7101', 'ws://host:7101'],
    ['[::1]:7101', 'ws://[::1]:7101'],
    ['[::ffff:127.0.0.1]:7101', 'ws://[::ffff:127.0.0.1]:7101'],
    ['kafka_1:65535', 'ws://kafka_1:65535'],
    ['WS://host:1/', 'ws://host:1'],
    ['wss://host', 'wss://host:443'],
    ['wss://host/broker/1', 'wss://host:443/broker/1'],
  ])('%s -> %s', (text, url) => {
    expect(parseServerAddress(text)).toBe(url)
  })

  it.each([
    '',
    'host',
    'host:0',
    'host:99999',
    '::1:7101',
    '[fe80::1%eth0]:7101',
    '[1:2]:7101',
    '300.1.1.1:7101',
    'http://host:1',
    'ws://ws://host:1',
    'user:word@host:1',
    'a:1,b:2',
    'a:1 b:2',
  ])('%j is none', (text) => {
    expect(parseServerAddress(text)).toBeNull()
  })
})

describe('hosts to listen on', () => {
  it.each([
    ['127.0.0.1', '127.0.0.1'],
    ['::1', '[::1]'],
    ['[::1]', '[::1]'],
    ['::ffff:127.0.0.1', '[::ffff:127.0.0.1]'],
    ['Node-1', 'node-1'],
    ['fe80::1%eth0', null],
    ['fe80::1%25eth0', null],
    ['a b', null],
  ])('%s in a URL: %s', (host, written) => {
    expect(hostInUrl(host)).toBe(written)
  })

  it.each(['0.0.0.0', '::', '[::]', '0:0:0:0:0:0:0:0', '0', '::0', '::ffff:0.0.0.0'])(
    '%s stands for all addresses',
    (host) => {
      expect(isWildcardUrl(`ws://${hostInUrl(host)}:7101`)).toBe(true)
    },
  )

  it.each(['127.0.0.1', '::1', 'localhost', '10.0.0.0'])('%j is one host', (host) => {
    expect(isWildcardUrl(`ws://${hostInUrl(host)}:7101`)).toBe(false)
  })
})
