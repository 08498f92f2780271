import { describe, expect, it } from 'vitest'
import { brokerHostOf } from '../../src/model/broker-location.ts'

describe('the host of a broker', () => {
  it.each([
    ['machine-7', 'container', 'machine-7'],
    [null, 'db1.example.com', 'db1.example.com'],
    [null, 'büro 1', 'b%fcro%201'],
    [null, 'x'.repeat(255), 'x'.repeat(253)],
    [null, '', undefined],
    [null, undefined, undefined],
  ])('the setting %j on the machine %j -> %j', (setting, machineName, host) => {
    expect(brokerHostOf(setting, machineName)).toBe(host)
  })
})
