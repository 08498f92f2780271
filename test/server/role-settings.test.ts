import { describe, expect, it } from 'vitest'
import { CurrentSettings } from '../../src/metadata/settings/current-settings.ts'
import { readConfig } from '../../src/server/config.ts'
import type { ConfigSource } from '../../src/server/config-sources.ts'
import { brokerSettingsOf, storageSettingsOf } from '../../src/server/role-settings.ts'

const MIB = 1024 * 1024

function tailCacheMiB(flags: ConfigSource, memoryMaxBytes: number): number {
  const config = readConfig({ flags, environment: {}, file: null })
  const { tailCacheBytes } = storageSettingsOf(new CurrentSettings(config), {
    threadPoolSize: 16,
    descriptorsMax: 1_000,
    memoryMaxBytes,
  })
  return tailCacheBytes / MIB
}

describe('memory for fetch responses', () => {
  it.each([
    [256, {}, 16],
    [Number.POSITIVE_INFINITY, {}, 256],
    [256, { 'queued.max.response.bytes': 256 * MIB }, 256],
  ])('a process that may use %i MiB, with %j -> %i MiB', (memoryMib, flags, expected) => {
    const current = new CurrentSettings(readConfig({ flags, environment: {}, file: null }))
    expect(brokerSettingsOf(current, memoryMib * MIB).responsesMaxBytes / MIB).toBe(expected)
  })
})

describe('memory for recent records', () => {
  it.each([
    ['a machine without a limit', Number.POSITIVE_INFINITY, 64],
    ['a container of 512 MiB', 512 * MIB, 64],
    ['a container of 256 MiB', 256 * MIB, 32],
  ])('%s -> the default fits', (_name, memoryMaxBytes, expected) => {
    expect(tailCacheMiB({}, memoryMaxBytes)).toBe(expected)
  })

  it('set by the operator -> stays, also at the value of the default', () => {
    expect(tailCacheMiB({ 'log.tail.cache.bytes': 64 * MIB }, 256 * MIB)).toBe(64)
  })
})
