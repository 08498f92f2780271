import { describe, expect, it } from 'vitest'
import { splitFileDescriptorLimit } from '../../src/model/file-descriptor-limits.ts'

describe('shares of the descriptors', () => {
  it.each([
    { limit: 300, files: 59, connections: 177, peerConnections: 22 },
    { limit: 1_024, files: 240, connections: 720, peerConnections: 90 },
    { limit: 65_536, files: 8_192, connections: 11_000, peerConnections: 1_000 },
    { limit: Number.POSITIVE_INFINITY, files: 8_192, connections: 11_000, peerConnections: 1_000 },
    { limit: 20, files: 8, connections: 8, peerConnections: 1 },
  ])('STO-17: $limit -> $files files and $connections connections', ({ limit, ...shares }) => {
    expect(splitFileDescriptorLimit(limit)).toEqual(shares)
  })
})
