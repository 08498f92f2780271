// Moves the rows of the outbox to a topic. It exits on any error, so run it under a supervisor that restarts it.
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { createClient, text } from 'vltava/client'

interface Row {
  position: string
  id: string
  key: string
  value: string
}

const BATCH_ROWS = 200
const POLL_MS = 100

await using client = createClient({ bootstrap: process.env.VLTAVA_BOOTSTRAP ?? '127.0.0.1:7101' })
// The JSON stays text, because parsing it would round large numbers.
const events = client.topic('order-events', { value: text() })
// An id lasts as long as its record, so the retention must outlast any outage of the relay.
await events.create({ partitions: 6, keyIndex: true, retention: '30d', ifNotExists: true })

// The timeout takes the lock away from a relay that hangs.
const database = new pg.Client({ idle_in_transaction_session_timeout: 60_000 })
await database.connect()

/** Keys run in parallel. A row waits for the previous one of its key, so that it cannot overtake one that fails. */
async function sendRows(rows: Row[]): Promise<number> {
  const lastSends = new Map<string, Promise<void>>()
  let duplicates = 0
  const sendAfter = async (previous: Promise<void> | undefined, { id, key, value }: Row) => {
    await previous
    if ((await events.send(value, { key, id })).duplicate) duplicates++
  }
  for (const row of rows) lastSends.set(row.key, sendAfter(lastSends.get(row.key), row))
  await Promise.all(lastSends.values())
  return duplicates
}

async function relayBatch(): Promise<number> {
  await database.query('begin isolation level read committed')
  // Relays take turns. With `skip locked`, a second one would send a key's later rows first.
  await database.query('select pg_advisory_xact_lock(2, 0)')
  const { rows } = await database.query<Row>(
    'select position, id, key, value::text from outbox order by position limit $1',
    [BATCH_ROWS],
  )
  const duplicates = await sendRows(rows)
  // Exactly these rows: one with a lower position may have been committed meanwhile.
  await database.query('delete from outbox where position = any($1)', [rows.map((row) => row.position)])
  await database.query('commit')
  if (rows.length > 0) console.log(`relayed: ${rows.length}, already stored: ${duplicates}`)
  return rows.length
}

const shutdown = new AbortController()
for (const name of ['SIGTERM', 'SIGINT']) process.once(name, () => shutdown.abort())
console.log(`relaying to ${events.name}`)
try {
  while (!shutdown.signal.aborted) if ((await relayBatch()) < BATCH_ROWS) await sleep(POLL_MS)
} finally {
  await database.end()
}
