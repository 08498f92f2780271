import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { expect, test } from 'vitest'
import { freePorts, reservePort } from '../../../src/cli/local/ports.ts'

test('freePorts: concurrent calls -> distinct ports that the kernel gives to no other socket', async () => {
  const ports = (await Promise.all([freePorts(70), freePorts(70)])).flat()
  expect(new Set(ports).size).toBe(140)
  expect(Math.max(...ports)).toBeLessThan(32_768)
})

test('reservePort: a reserved port -> refused, although a server can listen on it', async () => {
  const [port] = await freePorts(1)
  expect(await reservePort(port!)).toBe(false)
  await using server = createServer().listen(port, '127.0.0.1')
  await once(server, 'listening')
  expect(server.address()).toMatchObject({ port })
})

test('reservePort: a server listens on the port -> refused', async () => {
  await using server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  expect(await reservePort((server.address() as AddressInfo).port)).toBe(false)
})
