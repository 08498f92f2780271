import { writeFileSync } from 'node:fs'
import { devNull } from 'node:os'
import { join, normalize, resolve } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { namesCluster, resolveTarget } from '../../../src/cli/terminal/client-options.ts'
import {
  applyProfile,
  type ChosenProfile,
  isOpenToOthers,
  profilesPath,
} from '../../../src/cli/terminal/profiles.ts'
import { makeDirectory, removeDirectory } from '../../end-to-end/command.ts'
import { IS_WINDOWS } from '../../support/system.ts'

const directory = makeDirectory('profile-choice')
const VLTAVA_PROFILES_FILE = join(directory, 'profiles.ini')
writeFileSync(VLTAVA_PROFILES_FILE, 'current = a\n[a]\nbootstrap = a:1\nca = ca.pem\n[b]\nbootstrap = b:1', {
  mode: 0o600,
})
afterAll(() => removeDirectory(directory))

describe('the cluster of a command', () => {
  it.each([
    [{}, {}, 'a:1', 'a', false],
    [{}, { VLTAVA_PROFILE: 'b' }, 'b:1', 'b', false],
    [{}, { VLTAVA_PROFILE: ' ', VLTAVA_BOOTSTRAP: '' }, 'a:1', 'a', false],
    [{}, { VLTAVA_PROFILE: 'none' }, '127.0.0.1:7101', undefined, false],
    [{}, { VLTAVA_BOOTSTRAP: 'e:1' }, 'e:1', undefined, false],
    [{ profile: 'none' }, { VLTAVA_BOOTSTRAP: 'e:1', VLTAVA_PROFILE: 'b' }, 'e:1', undefined, false],
    [{ profile: 'b' }, { VLTAVA_BOOTSTRAP: 'e:1', VLTAVA_PROFILE: 'a' }, 'b:1', 'b', true],
    [{ bootstrap: 'f:1' }, { VLTAVA_PROFILE: 'b' }, 'f:1', undefined, true],
    [{ bootstrapServer: 'f:1' }, {}, 'f:1', undefined, true],
    [{ brokers: 'a:1' }, {}, 'a:1', undefined, true],
  ])('options %j, environment %j -> %s, profile %s', (options, env, ...expected) => {
    const { bootstrap, chosen } = resolveTarget(options, { env: { VLTAVA_PROFILES_FILE, ...env } })
    expect([bootstrap, chosen?.name, namesCluster(options)]).toEqual(expected)
  })

  it.each([
    [{ profile: 'a', brokers: 'f:1' }, {}, '--bootstrap and --profile both'],
    [{}, { VLTAVA_PROFILE: 'a', VLTAVA_BOOTSTRAP: 'e:1' }, 'VLTAVA_BOOTSTRAP and VLTAVA_PROFILE both'],
    [{ bootstrap: 'f:1', brokers: 'f:1' }, {}, '--bootstrap and --brokers mean the same'],
    [{ profile: '' }, {}, 'there is no profile ""'],
    [{}, { VLTAVA_PROFILE: 'c' }, 'the profiles are a, b'],
  ])('options %j, environment %j -> refused: %s', (options, env, words) => {
    expect(() => resolveTarget(options, { env: { VLTAVA_PROFILES_FILE, ...env } })).toThrow(words)
  })

  it('a relative path in the file -> counts from its directory', () => {
    expect(resolveTarget({}, { env: { VLTAVA_PROFILES_FILE } }).chosen?.profile.ca).toBe(
      join(directory, 'ca.pem'),
    )
  })
})

describe('the credentials of a command with a profile', () => {
  const saved = { user: 'ann', password: 'saved', ca: '/ca' }
  const bob = { VLTAVA_USER: 'bob', VLTAVA_PASSWORD: 'exported', VLTAVA_CA: '/other' }
  it.each<[ChosenProfile['chosenBy'], object, object, Record<string, string>, object]>([
    ['--profile', saved, {}, bob, { user: 'ann', ca: '/ca', VLTAVA_PASSWORD: 'saved' }],
    ['--profile', {}, {}, bob, {}],
    ['--profile', saved, { user: 'bob' }, {}, { user: 'bob', ca: '/ca' }],
    ['--profile', saved, { user: 'ann', ca: '/f' }, {}, { user: 'ann', ca: '/f', VLTAVA_PASSWORD: 'saved' }],
    ['--profile', saved, { tokenFile: '/t' }, {}, { tokenFile: '/t', ca: '/ca' }],
    ['--profile', { user: 'ann' }, { passwordFile: '/p' }, {}, { user: 'ann', passwordFile: '/p' }],
    ['--profile', { user: 'ann' }, {}, { VLTAVA_PASSWORD: 'x' }, { user: 'ann', VLTAVA_PASSWORD: 'x' }],
    ['VLTAVA_PROFILE', saved, {}, bob, { user: 'bob', ca: '/other', VLTAVA_PASSWORD: 'exported' }],
    ['vltava profile use', saved, {}, { VLTAVA_TOKEN_FILE: '/t' }, { tokenFile: '/t', ca: '/ca' }],
    ['vltava profile use', { tokenFile: '/t' }, { user: 'bob' }, {}, { user: 'bob' }],
  ])('by %s: %j, options %j, environment %j -> %j', (chosenBy, fields, flags, env, expected) => {
    const applied = applyProfile({ name: 'a', chosenBy, profile: { bootstrap: 'a:1', ...fields } }, flags, {
      env,
    })
    expect({ ...applied.options, ...applied.env }).toEqual(expected)
  })
})

describe('the place and mode of the file', () => {
  it.each([
    [{}, null],
    [{ HOME: '/h' }, '/h/.config/vltava/profiles.ini'],
    [{ HOME: '/h', XDG_CONFIG_HOME: '/x' }, '/x/vltava/profiles.ini'],
    [{ HOME: '/h', XDG_CONFIG_HOME: 'relative' }, '/h/.config/vltava/profiles.ini'],
    [{ HOME: '/h', APPDATA: '/a' }, `${IS_WINDOWS ? '/a' : '/h/.config'}/vltava/profiles.ini`],
    [{ HOME: '/h', VLTAVA_PROFILES_FILE: '/f' }, resolve('/f')],
    [{ HOME: '/h', VLTAVA_PROFILES_FILE: devNull }, null],
  ])('%j -> %s', (env, path) => {
    expect(profilesPath({ env })).toBe(path && normalize(path))
  })

  it.each([
    ['600', 1000, false],
    ['400', 1000, false],
    ['640', 1000, true],
    ['440', 0, false],
    ['660', 0, true],
    ['604', 0, true],
  ])('mode %s, owner %i -> refused: %s', (mode, uid, expected) => {
    expect(isOpenToOthers({ mode: Number.parseInt(mode, 8), uid })).toBe(expected)
  })
})
