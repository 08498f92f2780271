import { describe, expect, it } from 'vitest'
import { storeOf } from '../backup/backups.ts'
import { DamagedTopic, OLD } from './damaged-topic.ts'

describe('the repair of tiered objects', () => {
  it('an object is lost unnoticed before local retention -> no record is deleted until it is back', async () => {
    const site = await DamagedTopic.start()
    const { stage } = site
    const border = site.borders[1]!
    site.remove(site.keys('log').slice(1, 2))
    storeOf(stage).intercept = ({ operation, key }) =>
      operation === 'put' && key.endsWith('.log') ? { outcome: 'down' } : undefined
    await site.setLocalRetention('0')
    await stage.pass(3_000)
    expect(site.logOn(1).localLogStartOffset).toBeLessThanOrEqual(border)
    expect(await site.problems()).toEqual(['history-damaged'])
    storeOf(stage).heal()
    await site.moveToStore()
    expect(await site.storedValues()).toEqual(OLD)
  })
})
