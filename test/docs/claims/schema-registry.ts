// Runs the recipe of the guide against a mock of the registry's HTTP API.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished } from 'vitest'
import { startProgram } from '../programs/program.ts'
import type { Claims } from '../samples/claims.ts'
import type { Sandbox } from '../samples/sandbox.ts'

const OTHER_SCHEMA = {
  type: 'record',
  namespace: 'shop',
  name: 'Payment',
  fields: [{ name: 'cents', type: 'long' }],
}
const RESPONSES: Readonly<Record<string, object>> = {
  'GET /config/card-payments-value': { compatibilityLevel: 'BACKWARD' },
  'POST /subjects/card-payments-value/versions': { id: 1 },
  'GET /schemas/ids/2': { schema: JSON.stringify(OTHER_SCHEMA) },
}

/** It waits out a failing registry, and makes dead letters only of bad records. */
async function check({ text, cluster, client }: Sandbox): Promise<void> {
  const faults: (number | 'reset')[] = ['reset', 503, 401]
  const registry = createServer(({ method, url }, response) => {
    const fault = url === '/schemas/ids/2' ? faults.shift() : undefined
    if (fault === 'reset') return void response.destroy()
    const body = fault === undefined ? RESPONSES[`${method} ${url}`] : undefined
    response.writeHead(fault ?? (body === undefined ? 404 : 200), {
      'content-type': 'application/vnd.schemaregistry.v1+json',
    })
    response.end(JSON.stringify(body ?? { message: 'refused' }))
  })
  await once(registry.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void registry.close())
  await client.admin.createTopic({ name: 'card-payments', partitions: 1, queue: true })
  const producer = client.producer()
  const sevenCents = (schemaId: number) => Uint8Array.of(0, 0, 0, 0, schemaId, 14)
  for (const value of [sevenCents(2), sevenCents(9), 'not Avro'])
    await producer.send({ topic: 'card-payments', value })

  expect(text).toContain('127.0.0.1:8081')
  const { port } = registry.address() as AddressInfo
  const program = startProgram(text.replace(':8081', `:${port}`), cluster.bootstrap)
  expect(await program.printed(/^7 cents.*/m)).toBe('7 cents, attempt 1')
  await program.printed(/1250 cents/)
  const deadOffsets = async () => {
    const { letters } = await client.deadLetters.list({ topic: 'card-payments', group: 'cashiers' })
    return new Set(letters.map(({ source }) => source?.offset))
  }
  await expect.poll(deadOffsets, { timeout: 120_000 }).toEqual(new Set([1, 2]))
  const { records } = await client.read({ topic: 'card-payments' })
  expect([...records[3]!.value!]).toEqual([0, 0, 0, 0, 1, 0xc4, 0x13])
  expect(await program.terminate()).toMatchObject({ code: 0 })
}

export const CLAIMS: Claims = {
  'docs/guides/schema-registry.md': { 'Use a schema registry': { cluster: { sockets: true }, check } },
}
