import { describe, expect, it } from 'vitest'
import { surveyBroker } from '../../../src/formats/protocol/surveys.ts'

describe('survey-broker', () => {
  it('a response without its appended fields -> is read, and those only follow the others', () => {
    const released = ['vltava/0.6.0', 100, 40, 7, true, false, 0, 3, 1_000, 1, 2, 3, 4]
    const stats = surveyBroker.response.decode(released, 'response')
    expect(stats).toMatchObject({ isRoomScarce: true, leaders: 3, bytesOut: 4, journalBytes: null })
    expect(surveyBroker.response.encode({ ...stats, journalBytes: 9 })).toEqual([...released, 9])
  })
})
