import { describe, expect, it } from 'vitest'
import { isQuantityUnit } from '../../../src/base/units.ts'
import { configUnit, withPlainNumbers } from '../../../src/client/common/config-text.ts'
import { NODE_SETTINGS } from '../../../src/core/metadata/settings/node-settings.ts'
import { TOPIC_SETTINGS } from '../../../src/core/metadata/settings/topic-configs.ts'
import { isTopicDefault, TOPIC_DEFAULTS } from '../../../src/core/metadata/settings/topic-defaults.ts'

describe('units in configs', () => {
  it('every topic config and node setting: its name gives the unit that its table has', () => {
    const rows = [
      ...Object.entries(TOPIC_SETTINGS),
      ...Object.entries(NODE_SETTINGS).map(
        ([name, row]) => [name, isTopicDefault(name) ? TOPIC_DEFAULTS[name].setting : row] as const,
      ),
    ]
    expect(rows.map(([name]) => [name, configUnit(name)])).toEqual(
      rows.map(([name, row]) => [name, 'unit' in row && isQuantityUnit(row.unit) ? row.unit : null]),
    )
  })

  it('durations and sizes -> plain numbers; everything else -> unchanged, for the broker to check', () => {
    const others = { 'cleanup.policy': '7d', 'flush.ms': '9223372036854775807', 'retention.bytes': '-1' }
    expect(withPlainNumbers({ ...others, 'retention.ms': '7d', 'segment.bytes': '1GB' })).toEqual({
      ...others,
      'retention.ms': '604800000',
      'segment.bytes': '1000000000',
    })
  })

  it.each(['7GiB', '1M', '0.4ms', '-1d', ''])('retention.ms=%s -> INVALID_CONFIG', (value) => {
    expect(() => withPlainNumbers({ 'retention.ms': value })).toThrow(
      expect.objectContaining({ code: 'INVALID_CONFIG' }),
    )
  })
})
