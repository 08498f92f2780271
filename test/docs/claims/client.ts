// Connecting, errors and codecs.
import { join } from 'node:path'
import { pino } from 'pino'
import { expect, onTestFinished } from 'vitest'
import { z } from 'zod'
import { type Client, type Codec, createClient, json } from '../../../src/client/node.ts'
import { startBroker } from '../../../src/server/index.ts'
import { writeCertificates } from '../../support/certificates.ts'
import type { Claims } from '../samples/claims.ts'
import { fill, prints, stored } from '../samples/fixtures.ts'

export const CLAIMS: Claims = {
  'docs/guides/client.md': {
    'Connect and configure the client': async ({ run, client }) => {
      await fill(client, 'orders', [])
      expect((await run()).lines).toEqual([expect.stringContaining("'orders'")])
    },
    'Connect with TLS': async ({ run, directory }) => {
      const { caFile, settings } = writeCertificates(directory)
      const broker = await startBroker({ dataDir: join(directory, 'data'), settings, log: null })
      onTestFinished(() => broker.stop())
      const sample = await run({
        modules: { 'vltava/client': { createClient } },
        replace: {
          'broker-1.example.com:7101': new URL(broker.url).host,
          "'ca.pem'": JSON.stringify(caFile),
        },
      })
      await using client = sample.exports['client'] as Client
      expect(await client.admin.listTopics()).toEqual([])
    },
    Authenticate: {
      cluster: { settings: { login: 'required' } },
      check: async ({ run, client }) => {
        await client.admin.users.create({ name: 'shop', password: 'the right password' })
        const list = (password: string) =>
          run({ env: { VLTAVA_PASSWORD: password }, append: 'console.log(await client.admin.listTopics())' })
        expect((await list('the right password')).lines).toEqual(['[]'])
        await expect(list('another password')).rejects.toMatchObject({
          code: expect.stringContaining('AUTHENTICATION'),
        })
      },
    },
    Logging: async ({ run }) => {
      const events: unknown[] = []
      const logger = pino({ level: 'debug' }, { write: (line) => void events.push(JSON.parse(line)) })
      const sample = await run({ modules: { pino: { pino: () => logger } } })
      const client = sample.exports['client'] as Client
      await fill(client, 'orders', ['no JSON'])
      await client.topic('orders', { value: json() }).work('billing', () => {}, { limit: 1 }).done
      expect(events).toContainEqual(expect.objectContaining({ component: 'vltava', topic: 'orders' }))
    },
  },
  'docs/reference/client-api.md': {
    'Client API': async ({ run, client }) => {
      await run()
      expect(await stored(client, 'orders')).toEqual(['{"cents":250}'])
    },
  },
  'docs/reference/errors.md': {
    'Handle an error': async ({ run, client }) => {
      expect((await run()).lines).toEqual(['Create the topic first.'])
      await fill(client, 'orders', [])
      expect((await run()).lines).toEqual([])
      expect(await stored(client, 'orders')).toEqual(['3 apples'])
      await client.admin.deleteTopic('orders')
      // A compacted topic refuses a record without a key.
      await client.topic('orders', { value: json() }).create({ compact: true })
      expect((await run()).lines).toEqual([expect.stringMatching(/^The record was not stored: /)])
    },
  },
  'docs/guides/serialization.md': {
    'Handle an invalid value': async ({ run, client }) => {
      const orders = client.topic('orders', { value: json(z.object({ cents: z.number() })) })
      const error = await orders.send({ cents: '5' as never }).catch((thrown: unknown) => thrown)
      const sample = await run()
      const response = await sample.call<Response>('toResponse', error)
      expect(response.status).toBe(400)
      expect(await response.json()).toMatchObject({
        message: 'Topic "orders": invalid value: cents: Invalid input: expected number, received string.',
        issues: [{ path: ['cents'] }],
      })
      await expect(sample.call('toResponse', new Error('another'))).rejects.toThrow('another')
    },
    'Dates, defaults and transforms': async ({ run, client }) => {
      const sample = await run()
      const date = new Date('2026-05-01T12:00:00Z')
      const sent = { withZod: date.toISOString(), withValibot: date.toISOString(), withMsgpack: date }
      for (const [name, paidAt] of Object.entries(sent)) {
        const topic = client.topic(name, { value: sample.exports[name] as Codec<object> })
        await topic.create({ keyIndex: true })
        await topic.send({ paidAt }, { key: 'ada' })
        expect((await topic.get('ada'))?.value, name).toEqual({ paidAt: date })
      }
    },
    'Delete a key with a tombstone': prints('user-1 Ada', 'user-1 was deleted'),
    'Use Avro or Protobuf': async ({ run, client }) => {
      expect((await run()).lines).toEqual(['1250'])
      expect(await stored(client, 'avro-payments')).toEqual(['\xc4\x13'])
    },
  },
}
