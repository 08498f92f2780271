// Broker 2 is elected while its log is behind damaged objects.

import { describe, it } from 'vitest'
import { checkUploadAfter, keysOf, removeObjects } from './damaged-topic.ts'

describe('a leader that is behind the objects has the last copy', () => {
  it('a data object and its index are missing -> it uploads the records before it empties its log', () =>
    checkUploadAfter((topic) =>
      removeObjects(topic.stage, [keysOf(topic, 'log')[1]!, keysOf(topic, 'index')[1]!]),
    ))
})
