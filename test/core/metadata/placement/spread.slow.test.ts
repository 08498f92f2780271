// Placements in many random layouts.
import { describe, it } from 'vitest'
import { checkBalance, checkNewPartitions } from './spread-fixtures.ts'

describe('new partitions', () => {
  it('any racks, hosts and outages -> the best spread of the synchronous replicas that leaves the partition writable', () =>
    checkNewPartitions(600))
})

describe('health and the balance', () => {
  it('any layout, also with unknown racks and hosts -> no warning after the balance', () => checkBalance(400))
})
