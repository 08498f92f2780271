import { describe, expect, it } from 'vitest'
import { DamageStage, OLD } from './damage-stage.ts'

describe('the repair of tiered objects', () => {
  it('an object is lost unnoticed before local retention -> no record is deleted until it is back', async () => {
    const site = await DamageStage.start()
    const { stage } = site
    const border = site.borders[1]!
    site.remove(site.keys('log').slice(1, 2))
    stage.bucket.intercept = ({ operation, key }) =>
      operation === 'put' && key.endsWith('.log') ? { outcome: 'down' } : undefined
    await site.setLocalRetention('0')
    await stage.virtual.pass(3_000)
    expect(site.logOn(1).localLogStartOffset).toBeLessThanOrEqual(border)
    expect(await site.problems()).toEqual(['history-damaged'])
    stage.bucket.heal()
    await site.moveToStore()
    expect(await site.storedValues()).toEqual(OLD)
  })
})
