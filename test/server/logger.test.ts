import { expect, it, vi } from 'vitest'
import { LogSink } from '../../src/io/platform/node/log-sink.ts'
import { createLogger } from '../../src/server/logger.ts'

it('an error with a cause -> the line of a node has both', () => {
  const write = vi.spyOn(LogSink.prototype, 'write').mockImplementation(() => {})
  createLogger('warn').warn('failed', { error: new Error('outer', { cause: new Error('inner') }) })
  const [line] = write.mock.calls[0]!
  write.mockRestore()
  expect(JSON.parse(line)).toMatchObject({
    error: expect.stringMatching(/^Error: outer\n.*\nCaused by: Error: inner\n/s),
  })
})
