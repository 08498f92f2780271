import { describe, expect, it } from 'vitest'
import { TransferWindow } from '../../../../src/io/net/transfer-monitor.ts'

const MB = 1_000_000

function fastWindow(): TransferWindow {
  const window = new TransferWindow()
  window.recordTransferred(0, 0)
  window.recordTransferred(100 * MB, 1_000)
  return window
}

describe('transfer window', () => {
  it('a fast link, then a long pause -> stays large', () => {
    const window = fastWindow()
    window.recordTransferred(100 * MB + 1, 600_000)
    expect(window.bytes).toBe(200 * MB)
  })

  it('the link becomes slow -> holds two seconds of it', () => {
    const window = fastWindow()
    window.recordSaturation(100 * MB, 2_000)
    window.recordSaturation(100.25 * MB, 3_000)
    window.recordTransferred(100.3 * MB, 3_050)
    expect(window.bytes).toBe(0.5 * MB)
  })

  it('two unfinished messages with an idle link between them -> no sign of a slow link', () => {
    const window = fastWindow()
    window.recordSaturation(100 * MB, 2_000)
    window.endSaturation()
    window.recordSaturation(100.25 * MB, 3_000)
    expect(window.bytes).toBe(200 * MB)
  })

  it('reset -> as small as on a new connection', () => {
    const window = fastWindow()
    window.reset(100 * MB, 2_000)
    expect(window.bytes).toBe(new TransferWindow().bytes)
  })
})
