// Runs examples/postgres-outbox against a real PostgreSQL.
import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { json } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { findPostgresProgram, NO_POSTGRES, startPostgres } from '../../engines/support/postgres.ts'
import { Testbed } from '../../engines/support/testbed.ts'
import { readDocument } from '../documents.ts'
import { buildExample } from './example-project.ts'
import { NodeProcess } from './program.ts'

const isSkipped = findPostgresProgram('initdb') === null && process.env['REQUIRE_POSTGRES'] === undefined
if (isSkipped) process.stderr.write(`Skipped the outbox. ${NO_POSTGRES}\n`)

async function startOutbox() {
  const bed = new Testbed()
  const { port, sql } = await startPostgres(bed)
  await sql(readDocument('examples/postgres-outbox/schema.sql'))
  const project = await buildExample('postgres-outbox')
  const cluster = await startCluster({ brokers: 1, sockets: true })
  onTestFinished(() => cluster.stop())
  const env = {
    VLTAVA_BOOTSTRAP: cluster.bootstrap,
    PGHOST: '127.0.0.1',
    PGPORT: `${port}`,
    PGUSER: 'shop',
    PGDATABASE: 'postgres',
  }
  const connect = async (): Promise<pg.Client> => {
    const session = new pg.Client({ host: env.PGHOST, port, user: env.PGUSER, database: env.PGDATABASE })
    await session.connect()
    onTestFinished(() => session.end())
    return session
  }
  const observer = await connect()
  const events = cluster.client().topic('order-events', { value: json() })
  return {
    connect,
    run: (...args: string[]) => new NodeProcess(args, project, env),
    untilRows: (from: string, count: number) =>
      bed.until(
        `${from} has ${count} rows`,
        async () => (await observer.query(`select from ${from}`)).rowCount === count,
      ),
    eventsByKey: async (): Promise<Record<string, unknown[]>> => {
      const byKey: Record<string, unknown[]> = {}
      for await (const { key, value } of events.records({ follow: false }))
        byKey[key!] = [...(byKey[key!] ?? []), value]
      return byKey
    },
  }
}

it.skipIf(isSkipped)(
  'outbox: a relay killed before its commit, two relays and late commits -> each event once, in the order of its key',
  async () => {
    const { connect, run, untilRows, eventsByKey } = await startOutbox()
    const [writer, late, blocker] = [await connect(), await connect(), await connect()]
    await late.query(`begin; select publish('late', '1')`)
    await writer.query(`begin; select publish('rolled-back', '1'); rollback`)
    await writer.query(`select publish('k' || n % 20, to_jsonb(n / 20)) from generate_series(0, 599) n`)

    // A row lock stops the relay in the deletion of its second batch.
    await blocker.query('begin; select from outbox where position = 300 for update')
    const killed = run('dist/relay.js')
    await killed.printed(/relayed: 200, already stored: 0/)
    await untilRows(`pg_locks where not granted and locktype = 'transactionid'`, 1)
    expect(Object.values(await eventsByKey()).flat()).toHaveLength(400)
    const relays = [run('dist/relay.js'), run('dist/relay.js')]
    await untilRows(`pg_locks where not granted and locktype = 'advisory'`, 2)
    await killed.terminate('SIGKILL')
    await blocker.query('rollback')
    await untilRows('outbox', 0)

    // The lowest position is still uncommitted, and the next event of its key must wait for it.
    const next = writer.query(`select publish('late', '2')`)
    await untilRows('pg_locks where not granted and classid = 1', 1)
    await late.query('commit')
    await next
    await run('dist/place-order.js', 'ada', 'mug').succeeded()
    await untilRows('outbox', 0)

    const inOrder = Array.from({ length: 30 }, (_, n) => n)
    expect(await eventsByKey()).toEqual({
      ...Object.fromEntries(Array.from({ length: 20 }, (_, n) => [`k${n}`, inOrder])),
      late: [1, 2],
      ada: [{ id: '1', customer: 'ada', item: 'mug' }],
    })
    const outcomes = await Promise.all(relays.map((relay) => relay.terminate()))
    expect(outcomes).toMatchObject([{ code: 0 }, { code: 0 }])
    expect(outcomes.flatMap(({ stdout }) => stdout.match(/stored: [1-9]\d*/g) ?? [])).toEqual(['stored: 200'])
  },
)
