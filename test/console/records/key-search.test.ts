import { expect, it } from 'vitest'
import { decodeUtf8 } from '../../../console/records/logic/formats.ts'
import { getLatest } from '../../../console/records/logic/key-lookup.ts'
import { Search } from '../../../console/records/logic/search.ts'
import { createClientContext } from '../../../src/client/cluster/client-context.ts'
import { startTables } from '../../client/table/tables.ts'

it('a search by key on an indexed topic -> the brokers filter the whole history; what is unknown is not absent', async () => {
  const { stage, topic, init, beginTransaction } = await startTables('client', {
    keyIndex: true,
    partitions: 2,
  })
  const records = Array.from({ length: 1_500 }, (_, n) => ({ key: `k${n % 10}`, value: `${n}` }))
  await stage.done(topic.sendAll(records))
  const history = records.filter(({ key }) => key === 'k1').map(({ value }) => value)
  const keyQuery = { context: createClientContext(init), topic: 't', key: '0x6b31' }
  const search = async (start: 'beginning' | 'end') => {
    const reader = new Search(
      { client: stage.client, topic: 't', partition: null, keyQuery, filter: () => true, onPhase: () => {} },
      start,
    )
    for (let page = 0; page < 2; page++) {
      reader.start()
      await stage.until(() => reader.state().phase !== 'running')
    }
    const { phase, rows, blocked } = reader.state()
    return [phase, blocked.length, rows.map(({ value }) => decodeUtf8(value!))]
  }
  expect(await search('beginning')).toEqual(['done', 0, history])
  expect(await stage.done(getLatest(keyQuery))).toMatchObject({
    version: (await stage.done(topic.get('k1')))!.version,
  })
  await beginTransaction('k1')
  expect(await search('end')).toEqual(['done', 1, history.toReversed()])
  await expect(stage.done(getLatest(keyQuery))).rejects.toMatchObject({ code: 'KEY_IN_TRANSACTION' })
  stage.node(1).kill()
  expect(await search('end')).toEqual(['failed', 0, []])
})
