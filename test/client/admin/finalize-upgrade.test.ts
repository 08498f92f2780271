import { expect, it } from 'vitest'
import { unfinishedUpgradeRemedy } from '../../../src/client/admin/cluster-admin.ts'

it.each([
  ['no broker is upgraded', ['0.9.0', '0.9.0'], 1, null],
  ['no broker reports its release', [null, null], 1, null],
  ['one broker is upgraded', ['0.9.0', '0.10.0', '0.9.0'], 3, /release 0\.10\.0: 1, 3\. Finalize/],
  ['only a separate controller is old', ['0.10.0', '0.10.0'], 9, /release 0\.10\.0: 9\. Finalize/],
  ['the upgrade is to an earlier release than that of the client', ['0.8.0', '0.9.0'], 1, /0\.9\.0: 1\./],
  ['a broker is down', ['0.9.0', '0.10.0', null], 1, /0\.10\.0: 1\. .* their release: 3\./],
  ['an upgraded controller has just taken over', ['0.9.0', '0.10.0'], 2, /0\.10\.0: 1\./],
])(
  'unfinishedUpgradeRemedy: %s -> names the old nodes, if there is an upgrade',
  (_, releases, controllerId, text) => {
    const byBroker = new Map(releases.map((release, i) => [i + 1, release]))
    expect(unfinishedUpgradeRemedy(byBroker, controllerId, '0.10.0')).toEqual(
      text && expect.stringMatching(text),
    )
  },
)
