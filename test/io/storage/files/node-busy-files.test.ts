import { describe, expect, it } from 'vitest'
import { fileErrorCodeOf, posixError } from '../../../../src/io/storage/files/file-system.ts'
import { retryWhileBusy, retryWhileBusySync } from '../../../../src/io/storage/files/node-busy-files.ts'

describe.each([
  ['retryWhileBusy', (call: () => string) => retryWhileBusy(async () => call(), [0, 0])],
  ['retryWhileBusySync', async (call: () => string) => retryWhileBusySync(call, [0, 0])],
])('%s with two retries', (_, retry) => {
  it.each([
    [['EPERM', 'EBUSY'], 'done'],
    [['EPERM', 'EPERM', 'EBUSY'], 'EBUSY'],
    [['EPERM', 'ENOENT'], 'ENOENT'],
    [['EIO'], 'EIO'],
  ])('the errors %j -> %s', async (codes, outcome) => {
    const left = [...codes]
    const call = (): string => {
      if (left.length > 0) throw posixError(left.shift()!, 'file')
      return 'done'
    }
    expect(await retry(call).catch(fileErrorCodeOf)).toBe(outcome)
  })
})
