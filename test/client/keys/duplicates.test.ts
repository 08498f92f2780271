import { expect, it } from 'vitest'
import { loseResponse, WRITES } from './lost-response.ts'
import { playKeys } from './scene.ts'

it('a send finds its own first attempt -> no duplicate, unlike a second call that retries too', () =>
  playKeys({}, async ({ numbers }) => {
    const [, api, write] = WRITES[0]!
    const next = loseResponse(api)
    const lose = next[0]!
    expect(await write(numbers)).toMatchObject({ offset: 0, duplicate: false })
    next.push(lose)
    expect(await write(numbers)).toMatchObject({ offset: 0, duplicate: true })
  }))
