// Holds every release in the changelog to one layout.
import { expect, it } from 'vitest'
import { readDocument } from './documents.ts'

const SECTIONS = ['Upgrade steps', 'Security fixes', 'Fixes of lost data', 'Added', 'Changed', 'Other fixes']

it('CHANGELOG.md: each release -> its changes are in the known sections, in their order', () => {
  const releases = readDocument('CHANGELOG.md').split(/^## /m).slice(1)
  expect(releases).not.toEqual([])
  for (const release of releases) {
    const [opening, ...sections] = release.split(/^#{3,} /m)
    const version = opening!.split('\n')[0]!
    const titles = sections.map((section) => section.split('\n')[0]!)
    expect(titles, version).toEqual(SECTIONS.filter((title) => titles.includes(title)))
    expect(opening, `${version} has a change outside its sections`).not.toMatch(/^- /m)
    for (const section of sections) expect(section, `${version} has an empty section`).toMatch(/^- /m)
  }
})
