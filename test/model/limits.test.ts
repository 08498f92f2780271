import { expect, it } from 'vitest'
import {
  BATCH_ABSOLUTE_MAX_BYTES,
  BUFFERED_CHUNKS_MAX,
  FETCH_RESPONSE_MAX_BYTES,
  FETCH_SESSION_PARTITIONS_MAX,
  HEADER_MAX_BYTES,
  HEADER_UNAUTHENTICATED_MAX_BYTES,
  KEEPALIVE_INTERVAL_MS,
  KEEPALIVE_TIMEOUT_MS,
  MESSAGE_MAX_BYTES,
  OUTPUT_BUFFER_MAX_BYTES,
  PARTITIONS_PER_REQUEST_MAX,
} from '../../src/model/limits.ts'

it.each([
  [
    'a fetch response must fit into a message',
    FETCH_RESPONSE_MAX_BYTES + HEADER_MAX_BYTES <= MESSAGE_MAX_BYTES,
  ],
  ['the largest batch must fit into a fetch response', BATCH_ABSOLUTE_MAX_BYTES <= FETCH_RESPONSE_MAX_BYTES],
  ['authentication must not lower the header limit', HEADER_UNAUTHENTICATED_MAX_BYTES <= HEADER_MAX_BYTES],
  [
    'the largest message must fit into an output buffer that is empty',
    MESSAGE_MAX_BYTES <= OUTPUT_BUFFER_MAX_BYTES,
  ],
  ['the largest message must fit into the chunks allowed', BUFFERED_CHUNKS_MAX * 1_400 >= MESSAGE_MAX_BYTES],
  [
    'a session must begin with one request, and an answer must be able to be about all of it',
    FETCH_SESSION_PARTITIONS_MAX <= PARTITIONS_PER_REQUEST_MAX,
  ],
  ['a lost ping must not end a connection', 2 * KEEPALIVE_INTERVAL_MS < KEEPALIVE_TIMEOUT_MS],
])('limits: %s -> holds', (_rule, holds) => {
  expect(holds).toBe(true)
})
