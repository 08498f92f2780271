// Broker 2 is elected while its log is behind damaged objects.
import { describe, expect, it } from 'vitest'
import { type DamageStage, OLD } from './damage-stage.ts'
import { elect, startBehind, untilLeading } from './loading-leader-stage.ts'

describe('a leader that is behind the objects has the last copy', () => {
  it.each<[string, (site: DamageStage) => unknown]>([
    [
      'a data object and its index are missing',
      (site) => site.remove([site.keys('log')[1]!, site.keys('index')[1]!]),
    ],
    [
      'a data object and the manifests are missing',
      (site) => site.remove([site.keys('log')[1]!, ...site.keys('manifest')]),
    ],
    [
      'an object is corrupt, and the store forbids overwrites',
      (site) => {
        const { bucket } = site.stage
        site.corrupt(site.keys('log')[1]!)
        bucket.intercept = ({ operation, key }) =>
          operation === 'put' && key.includes('/logs/') && bucket.peek(key) !== null
            ? { outcome: 'denied' }
            : undefined
      },
    ],
  ])('%s -> it uploads the records before it empties its log', async (_, lose) => {
    const site = await startBehind()
    lose(site)
    await elect(site)
    await untilLeading(site)
    expect(await site.storedValues()).toEqual([...OLD, 'later'])
  })
})
