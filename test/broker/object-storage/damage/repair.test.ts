import { describe, expect, it } from 'vitest'
import { storeOf } from '../backup/backups.ts'
import {
  bordersOf,
  keysOf,
  logOn,
  moveToStore,
  OLD,
  problemsOf,
  removeObjects,
  setLocalRetention,
  startTiered,
  storedValues,
} from './damaged-topic.ts'

describe('the repair of tiered objects', () => {
  it('an object is lost unnoticed before local retention -> no record is deleted until it is back', async () => {
    const topic = await startTiered()
    const { stage } = topic
    const border = bordersOf(topic)[1]!
    removeObjects(stage, keysOf(topic, 'log').slice(1, 2))
    storeOf(stage).intercept = ({ operation, key }) =>
      operation === 'put' && key.endsWith('.log') ? { outcome: 'down' } : undefined
    await setLocalRetention(topic, '0')
    await stage.pass(3_000)
    expect(logOn(topic, 1).localLogStartOffset).toBeLessThanOrEqual(border)
    expect(await problemsOf(stage)).toEqual(['history-damaged'])
    storeOf(stage).heal()
    await moveToStore(topic)
    expect(await storedValues(topic)).toEqual(OLD)
  })
})
