import { describe, expect, it } from 'vitest'
import { wireError } from '../../../src/formats/protocol/api.ts'
import { toKafkaError } from '../../../src/kafka/serving/kafka-errors.ts'
import { ERRORS, type ErrorName, VltavaError } from '../../../src/model/errors.ts'

describe("errors for Kafka's clients", () => {
  it.each([
    ['produce', [6, 7, 19, 20, 51]],
    ['transaction', [14, 15, 16, 51]],
    ['read', [6, 9, 74, 75, 78]],
    ['group', [14, 15, 16]],
    ['shareSession', [122, 123, 133]],
    ['sharePartition', [6, 7, 100]],
    ['admin', [5, 6, 7, 41, 56, 100]],
  ] as const)('%s: no own number leaves, and a passing error becomes one of %j', (kind, retried) => {
    for (const name of Object.keys(ERRORS) as ErrorName[]) {
      const { errorCode } = toKafkaError(wireError(name), kind)
      expect(errorCode, name).toBeLessThan(1_000)
      if (ERRORS[name].retriable) expect(retried, name).toContain(errorCode)
    }
  })

  it('a full disk -> 19 with its own text; a foreign error -> -1 without it', () => {
    expect(toKafkaError(new VltavaError('DISK_FULL', 'Full.'), 'produce')).toEqual({
      errorCode: 19,
      errorMessage: 'Full.',
    })
    expect(toKafkaError(new Error('/a/path'), 'admin')).toEqual({
      errorCode: -1,
      errorMessage: ERRORS.UNKNOWN_SERVER_ERROR.message,
    })
  })
})
