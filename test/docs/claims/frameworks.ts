// The frameworks are not installed, so these checks call the routes and the lifecycle hooks as the frameworks document it.
import { expect } from 'vitest'
import type { Client, Topic } from '../../../src/client/node.ts'
import type { Claims } from '../samples/claims.ts'
import { fill, stored } from '../samples/fixtures.ts'
import type { RunningSample } from '../samples/running-sample.ts'
import type { Sandbox } from '../samples/sandbox.ts'

const EMAIL = '{"to":"ada@example.com"}'

async function runInNext({ run, client }: Sandbox, name: string): Promise<RunningSample> {
  await client.admin.createTopic({ name: 'emails', queue: true, ifNotExists: true })
  const { exports: lib } = await run({ name: 'Share one client', globals: { globalThis: {} } })
  const modules = {
    '../../../lib/vltava': lib,
    './lib/vltava': lib,
    'next/server': { connection: async () => {} },
  }
  return await run({ name, modules })
}

interface Topics {
  readonly emails: Topic<{ to: string }>
  onModuleInit(): Promise<void>
  onApplicationShutdown(): Promise<void>
}

type Providers = [
  { provide: symbol; useFactory: () => Client },
  new (client: Client) => Topics,
  new (topics: Topics) => { onApplicationBootstrap(): void; onModuleDestroy(): Promise<void> },
]

async function runNestApplication({ run, client }: Sandbox): Promise<void> {
  const declared: Providers[] = []
  const decorator = () => () => {}
  const Module =
    ({ providers }: { providers: Providers }) =>
    () =>
      void declared.push(providers)
  const nest = { '@nestjs/common': { Inject: decorator, Injectable: decorator, Module } }
  const { exports: topicsFile } = await run({ name: 'Provide the client', modules: nest })
  const modules = { ...nest, './topics': topicsFile }
  const workerFile = await run({ name: 'Run a worker', modules })
  await run({ name: 'Run a worker (2)', modules: { ...modules, './email-worker': workerFile.exports } })

  const [{ provide, useFactory }, TopicsProvider, WorkerProvider] = declared[0]!
  expect(provide).toBe(topicsFile['VLTAVA'])
  const topics = new TopicsProvider(useFactory())
  const worker = new WorkerProvider(topics)
  await topics.onModuleInit()
  worker.onApplicationBootstrap()
  await topics.emails.send({ to: 'ada@example.com' })
  await workerFile.printed('sending to ada@example.com')
  await worker.onModuleDestroy()
  await topics.emails.send({ to: 'bob@example.com' })
  await topics.onApplicationShutdown()
  expect(await client.admin.queues.describe('senders')).toMatchObject({ waiting: 1, active: 0 })
  await expect(topics.emails.send({ to: 'eva@example.com' })).rejects.toMatchObject({ code: 'CLOSED' })
}

export const CLAIMS: Claims = {
  'docs/guides/nextjs.md': {
    'Share one client': async ({ run }) => {
      const globals = { globalThis: {} }
      const client = (await run({ globals })).exports['client'] as Client
      expect((await run({ globals })).exports['client']).toBe(client)
      expect(await client.admin.listTopics()).toEqual([])
    },
    'Send from a route': async (sandbox) => {
      const route = await runInNext(sandbox, 'Send from a route')
      const post = (body: string) =>
        route.call<Response>('POST', new Request('http://localhost/', { method: 'POST', body }))
      for (const body of ['no JSON', '{"to":"ada"}']) expect((await post(body)).status).toBe(400)
      const response = await post(EMAIL)
      expect([response.status, await response.json()]).toEqual([202, { offset: 0 }])
      expect(await stored(sandbox.client, 'emails')).toEqual([EMAIL])
    },
    'Build without a broker': async (sandbox) => {
      const worker = await runInNext(sandbox, 'Run workers in their own process')
      await sandbox.cluster.whenIdle()
      await worker.terminate()
      await fill(sandbox.client, 'emails', [EMAIL])
      const route = await runInNext(sandbox, 'Build without a broker')
      expect(await (await route.call<Response>('GET')).json()).toMatchObject({ waiting: 1 })
    },
    'Run workers in their own process': async (sandbox) => {
      const worker = await runInNext(sandbox, 'Run workers in their own process')
      await fill(sandbox.client, 'emails', [EMAIL])
      await worker.printed('sending to ada@example.com')
      await worker.terminate()
      expect(await sandbox.client.admin.queues.describe('senders')).toMatchObject({ waiting: 0, active: 0 })
    },
  },
  'docs/guides/nestjs.md': {
    'Provide the client': runNestApplication,
    'Run a worker': runNestApplication,
    'Run a worker (2)': runNestApplication,
    'Test it': {
      exception:
        "It shows Nest's own injector, which is not installed. A stand-in for that would test only itself.",
    },
  },
  'docs/reference/testing.md': {
    'Jest in NestJS 11': {
      exception:
        'A transformer for Jest that calls only esbuild. Neither is installed, and it uses no broker.',
    },
  },
}
