import { expect, it } from 'vitest'
import { wireError } from '../../../src/formats/protocol/api.ts'
import { toFetchError } from '../../../src/kafka/share/share-partitions.ts'
import { ERRORS, type ErrorName } from '../../../src/model/errors.ts'

/** The codes for which ShareFetchCollector of Kafka 4.4 has a rule. */
const JAVA_HANDLES = [-1, 2, 3, 6, 9, 29, 56, 74, 75, 78, 100, 103]

it("any error of a fetched partition -> a code that Java handles, with the cause's message", () => {
  for (const name of Object.keys(ERRORS) as ErrorName[]) {
    const { errorCode, errorMessage } = toFetchError(wireError(name, 'The cause.'))
    expect(JAVA_HANDLES, name).toContain(errorCode)
    expect(errorMessage).toBe('The cause.')
    if (ERRORS[name].retriable) expect([6, 100], name).toContain(errorCode)
  }
})
