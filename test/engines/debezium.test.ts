import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { startVltava } from './support/clusters.ts'
import { startWorker } from './support/connect-worker.ts'
import { jarDirectory } from './support/java.ts'
import { startPostgres } from './support/postgres.ts'
import { latestValues, range, read } from './support/records.ts'
import { Testbed } from './support/testbed.ts'

it('Debezium: a snapshot, then changes, with heartbeats -> the topic follows the table', async () => {
  const bed = new Testbed()
  const [vltava, postgres] = [await startVltava(bed), await startPostgres(bed)]
  await postgres.sql(
    "create table stock as select id, 'new' as state from generate_series(0, 99) id; alter table stock add primary key (id)",
  )
  const plugins = join(bed.directory, 'plugins')
  cpSync(await jarDirectory('debezium'), join(plugins, 'debezium'), { recursive: true })
  const worker = await startWorker(bed, vltava, { 'plugin.path': plugins })
  await worker.add('shop', {
    'connector.class': 'io.debezium.connector.postgresql.PostgresConnector',
    'plugin.name': 'pgoutput',
    'topic.prefix': 'shop',
    'heartbeat.interval.ms': 500,
    'database.hostname': '127.0.0.1',
    'database.port': postgres.port,
    'database.user': 'shop',
    'database.password': 'unused',
    'database.dbname': 'postgres',
  })
  const expectStates = (stateOf: (id: number) => string | null) =>
    bed.until('the topic has the rows of the table', async () => {
      const rows = range(0, 100).map((id) => [
        `Struct{id=${id}}`,
        stateOf(id) && expect.stringContaining(`after=Struct{id=${id},state=${stateOf(id)}}`),
      ])
      expect(await latestValues(vltava.client, 'shop.public.stock')).toEqual(Object.fromEntries(rows))
    })

  await expectStates(() => 'new')
  await postgres.sql("update stock set state = 'sold' where id < 30; delete from stock where id >= 90")
  await expectStates((id) => (id < 30 ? 'sold' : id < 90 ? 'new' : null))
  await bed.until(
    'a heartbeat is stored',
    async () => (await read(vltava.client, '__debezium-heartbeat.shop')).length > 0,
  )
  expect(await worker.taskStates('shop')).toEqual(['RUNNING'])
})
