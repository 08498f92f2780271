import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import {
  parseProfiles,
  withCurrentProfile,
  withoutProfile,
  withProfile,
} from '../../../src/cli/terminal/profiles.ts'
import { anyCharacter } from '../../support/unicode.ts'

const parse = (text: string): ReturnType<typeof parseProfiles> => parseProfiles('p.ini', text)

describe('the profiles file', () => {
  it.each([
    ['[a]\nbootstrap = h:1\nhunter2', 3, 'expected "[profile]"'],
    ['[a]\nbootstrap = h:1\nhunter2=x', 3, 'unknown key; use bootstrap, ca'],
    ['[a]\r\nbootstrap = h:1\r\nuser = u\r\npassword = "hunter2', 4, 'close the quote'],
    ['[a]\nbootstrap = ftp://u:hunter2@h', 2, 'bootstrap must be addresses'],
    ['[a]\nbootstrap = h:1\nsasl-mechanism = hunter2', 3, 'SCRAM-SHA-256 or SCRAM-SHA-512'],
    ['[a]\nbootstrap =', 2, 'the value is empty'],
    ['[a]\nbootstrap = h:1\nbootstrap = h:2', 3, 'set it once'],
    ['[a]\nbootstrap = h:1\n[a]', 3, 'is there already'],
    ['\n# note\n[a]\nuser = u', 3, 'has no address'],
    ['[a]\nbootstrap = h:1\npassword = hunter2', 1, 'needs a user'],
    ['[a]\nbootstrap = h:1\nuser = u\ntoken-file = t', 1, 'only one of user'],
    ['[a]\nbootstrap = h:1\ntls-cert = c', 1, 'both tls-cert and tls-key'],
    ['[a]\nbootstrap = h:1\ncurrent = a', 3, 'move "current"'],
    ['password = hunter2', 1, 'before the first [profile]'],
    ['[None]', 1, 'stands for no profile'],
    ['[a b]', 1, '1 to 64'],
    ['[a]\nuser = \ufffd', 2, 'save the file as UTF-8'],
  ])('%j -> line %i: %s, without the value', (text, line, words) => {
    expect(() => parse(text)).toThrow(`p.ini, line ${line}: `)
    expect(() => parse(text)).toThrow(words)
    expect(() => parse(text)).not.toThrow('hunter2')
  })

  it('any user and password -> read back unchanged, and cannot add a line', () => {
    const unit = fc.oneof(
      fc.constantFrom(...' "\\\n\r\t#;=[]\0\ufffd\ufeff\u2028'.split('')),
      fc.string({ unit: anyCharacter, maxLength: 1 }),
    )
    const text = fc.string({ unit, minLength: 1 }).filter((value) => value !== '')
    fc.assert(
      fc.property(text, text, (user, password) => {
        const profile = { bootstrap: 'h:1', user, password }
        const { sections, lines } = parse(withProfile(parse(''), '__proto__', profile))
        expect([sections.get('__proto__')?.profile, lines.length]).toEqual([profile, 4])
      }),
      { seed: 1 },
    )
  })

  it('changes -> keep the comments and the other profiles', () => {
    const edited = parse('# mine\ncurrent = a\n\n[a]\nBootstrap=h:1\n\n; careful\n[b]\n  bootstrap = h:2\n')
    const b = '; careful\n[b]\n  bootstrap = h:2\n'
    expect(withoutProfile(edited, 'a')).toBe(`# mine\n\n${b}`)
    expect(withProfile(edited, 'a', { bootstrap: 'h:3' })).toBe(
      `# mine\ncurrent = a\n\n[a]\nbootstrap = h:3\n\n${b}`,
    )
    expect(withCurrentProfile(edited, 'b')).toBe(`# mine\ncurrent = b\n\n[a]\nBootstrap=h:1\n\n${b}`)
    expect(parse(withCurrentProfile(edited, 'none')).current).toBeNull()
  })
})
