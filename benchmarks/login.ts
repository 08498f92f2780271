// Measures the event loop time that authentication adds to an anonymous connection. The clients run in a worker thread.
import { once } from 'node:events'
import { performance } from 'node:perf_hooks'
import { Worker } from 'node:worker_threads'
import { ScramClient } from '../dist/client/common/scram-client.js'
import { buildClientFirst } from '../dist/core/security/sasl-messages.js'
import { ANONYMOUS } from '../dist/model/login.js'
import { LoginSession } from '../dist/security/authentication/login-session.js'
import { startCluster, type TestCluster } from '../dist/testing/index.js'
import type { BenchmarkOptions } from './benchmark.js'
import { median } from './cluster.js'

const USER = { user: 'bench', password: 'the password of the benchmark' } as const
const CONCURRENT_CLIENTS = 20

const CLIENTS = `
const { parentPort, workerData } = require('node:worker_threads')
parentPort.on('message', async ({ options, waves }) => {
  const { createClient } = await import(workerData)
  for (let wave = 0; wave < waves; wave++) {
    const clients = Array.from({ length: ${CONCURRENT_CLIENTS} }, () => createClient(options))
    await Promise.all(clients.map((client) => client.admin.permissions()))
    await Promise.all(clients.map((client) => client.close()))
  }
  parentPort.postMessage(null)
})`

export async function benchmarkLogin({
  small,
  print,
}: BenchmarkOptions): Promise<Readonly<Record<string, unknown>>> {
  const [rounds, waves] = small ? [1, 1] : [9, 25]
  const cluster = await startCluster({ brokers: 1, sockets: true, settings: { login: 'optional' } })
  const worker = new Worker(CLIENTS, {
    eval: true,
    workerData: new URL('../dist/index.js', import.meta.url).href,
  })
  try {
    await cluster.client().admin.users.create({ name: USER.user, password: USER.password })
    const scopes = [{ resource: 'topic', name: 'bench', access: 'read' }] as const
    const { token } = await cluster.client({ auth: USER }).admin.tokens.create({ scopes })
    const variants = [null, USER, { ...USER, mechanism: 'SCRAM-SHA-512' }, { token }].map((auth) => ({
      auth,
      timesMs: [] as number[],
    }))
    for (let round = 0; round < rounds; round++) {
      for (const { auth, timesMs } of variants) {
        const before = performance.eventLoopUtilization()
        worker.postMessage({ options: { bootstrap: cluster.bootstrap, auth }, waves })
        await once(worker, 'message')
        timesMs.push(performance.eventLoopUtilization(before).active / (waves * CONCURRENT_CLIENTS))
      }
    }
    const [anonymousUs = 0, ...others] = variants.map(({ timesMs }) => Math.round(median(timesMs) * 1_000))
    const [scram256Us, scram512Us, tokenUs] = others.map((us) => us - anonymousUs)
    const checkUs = await measureScramUs(cluster, rounds * waves * CONCURRENT_CLIENTS)
    print(
      `login: an anonymous connection with one request takes ${anonymousUs} us of the event loop; SCRAM-SHA-256 adds ${scram256Us} us, SCRAM-SHA-512 ${scram512Us} us, a token ${tokenUs} us with their round trips; the check of SCRAM alone takes ${checkUs} us (target below 200)`,
    )
    return { anonymousUs, scram256Us, scram512Us, tokenUs, checkUs }
  } finally {
    await worker.terminate()
    await cluster.stop()
  }
}

/** The median server-side time of both SCRAM steps in microseconds, without network I/O. */
async function measureScramUs(cluster: TestCluster, logins: number): Promise<number> {
  const { guard, environment } = cluster.server(1).broker!
  const client = new ScramClient(environment.hashing, USER)
  const timesMs: number[] = []
  for (let login = 0; login < logins; login++) {
    const connection = { login: ANONYMOUS, tls: null, isOpen: true, onClose: () => {} }
    const session = new LoginSession(guard.authenticator, {
      protocol: 'native',
      remoteAddress: '',
      connection,
      closeConnection: () => {},
    })
    let spentMs = 0
    await client.prove(buildClientFirst(USER.user, String(login)), async (message) => {
      const startMs = performance.now()
      const reply = await session.handleSaslMessage(client.mechanism, message)
      spentMs += performance.now() - startMs
      return reply.message
    })
    timesMs.push(spentMs)
  }
  return Math.round(median(timesMs) * 1_000)
}
