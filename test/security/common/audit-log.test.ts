import { describe, expect, it } from 'vitest'
import { AuditLog } from '../../../src/security/common/audit-log.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { RecordingLog } from '../../../src/testing/process/recording-log.ts'

describe('AuditLog', () => {
  it('SEC-53: a flood of refusals -> few short lines, other addresses still show, and all are counted', () => {
    const clock = new ManualClock()
    const log = new RecordingLog()
    const audit = new AuditLog({ clock, log })
    const refuse = (remoteAddress: string): void =>
      audit.loginFailed({
        protocol: 'kafka',
        remoteAddress,
        user: 'x'.repeat(9_999),
        mechanism: 'PLAIN',
        reason: 'wrong',
      })
    for (let i = 0; i < 1_000; i++) refuse('10.0.0.1')
    expect(log.events).toHaveLength(5)
    for (let i = 0; i < 100; i++) refuse(`10.0.1.${i}`)
    expect(log.events).toHaveLength(20)
    expect(log.events[5]!.fields).toMatchObject({
      remoteAddress: '10.0.1.0',
      user: 'x'.repeat(300),
      omitted: 995,
    })
    clock.advance(10_000)
    refuse('10.0.0.1')
    expect(log.named('login-refused')[20]!.fields).toMatchObject({ omitted: 85 })
    expect([audit.failedLoginCount, audit.deniedOperationCount]).toEqual([1_101, 0])
  })
})
