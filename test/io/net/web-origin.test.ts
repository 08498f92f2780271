import { describe, expect, it } from 'vitest'
import { parseOrigin } from '../../../src/io/net/server-address.ts'

describe('web origins', () => {
  it.each([
    ['https://console.example.com', 'https://console.example.com'],
    ['https://Console.Example.com/', 'https://console.example.com'],
    ['HTTPS://console.example.com:443', 'https://console.example.com'],
    ['http://console.example.com:80/', 'http://console.example.com'],
    ['https://console.example.com:8443', 'https://console.example.com:8443'],
    ['http://[::1]:3000', 'http://[::1]:3000'],
    ['https://bücher.example', 'https://xn--bcher-kva.example'],
    ['chrome-extension://abcdef/', 'chrome-extension://abcdef'],
    ['null', 'null'],
  ])('%s -> %s', (text, origin) => {
    expect(parseOrigin(text)).toBe(origin)
  })

  it.each([
    'console.example.com',
    'localhost:3000',
    '*',
    'https://*.example.com',
    'https://example.com/app',
    'https://example.com?a',
    'https://user:word@example.com',
    'https://',
    'https://a:99999',
    'wss://console.example.com',
  ])('%s is none', (text) => {
    expect(parseOrigin(text)).toBeNull()
  })
})
