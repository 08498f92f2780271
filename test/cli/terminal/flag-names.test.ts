import { describe, expect, it } from 'vitest'
import { withFlagNames } from '../../../src/cli/terminal/output.ts'
import { parseBootstrap } from '../../../src/client/cluster/bootstrap.ts'
import { DeliveryHistory } from '../../../src/client/producer/producer-batch.ts'

function messageOf(action: () => unknown): string {
  try {
    action()
  } catch (error) {
    return (error as Error).message
  }
  throw new Error('it threw nothing')
}

describe('withFlagNames', () => {
  it('a record that was given up -> names the option of the command, not that of the API', () => {
    const { message } = new DeliveryHistory().timeoutError({ topic: 't', partition: 0 }, 1_000)
    expect(message).toContain('deliveryTimeoutMs')
    expect(withFlagNames(message)).toContain('within 1000 ms (--delivery-timeout)')
  })

  it('a wrong address -> the same', () => {
    expect(withFlagNames(messageOf(() => parseBootstrap('http://x')))).toMatch(/^--bootstrap: /)
  })
})
