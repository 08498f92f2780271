import { describe, expect, it } from 'vitest'
import type { SchemaDoc } from '../../../src/base/schema.ts'
import type { AnyApi } from '../../../src/formats/protocol/api.ts'
import { changeTopic } from '../../../src/formats/protocol/peer/metadata-changes.ts'
import { APIS } from '../../../src/formats/protocol/wire/api-table.ts'
import { CONTROL_MESSAGE_API_KEY } from '../../../src/formats/protocol/wire/frame.ts'

const fieldsOf = ({ fields = [] }: SchemaDoc): readonly string[] => fields.map(({ name }) => name)
const namesOf = (apis: readonly AnyApi[]): readonly string[] => apis.map(({ name }) => name)

it('the key of link control -> belongs to no API', () => {
  expect(APIS.map(({ key }) => key)).not.toContain(CONTROL_MESSAGE_API_KEY)
})

describe('APIs that brokers forward to the controller', () => {
  // Brokers forward change-topic for Kafka's clients only.
  const forwarded = APIS.filter(
    (api) => api.servedBy === 'controller through any broker' || api === changeTopic,
  )

  it('each: has the fields that the broker needs', () => {
    const without = forwarded.filter(
      ({ request, response, respondsAfterApply: answersOnceApplied }) =>
        !fieldsOf(request.describe()).includes('timeoutMs') ||
        (answersOnceApplied && !fieldsOf(response.describe()).includes('metadataOffset')),
    )
    expect(forwarded.length).toBeGreaterThan(0)
    expect(namesOf(without)).toEqual([])
  })

  it('all others: answer on their own', () => {
    const others = APIS.filter((api) => !forwarded.includes(api))
    expect(
      namesOf(others.filter(({ respondsAfterApply: answersOnceApplied }) => answersOnceApplied)),
    ).toEqual([])
  })
})
