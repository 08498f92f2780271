// Loads ws so that it also works in users' bundles and test runners.
import {
  BUFFERED_CHUNKS_MAX,
  CLOSE_TIMEOUT_MS,
  MESSAGE_MAX_BYTES,
  WEBSOCKET_FRAGMENTS_MAX,
} from '../../../model/limits.ts'
import { requireNodeEntry, withGlobalRequire } from '../../platform/node/node-modules.ts'
import { requireWs } from './ws-package.ts'

type WsLibrary = Pick<ReturnType<typeof requireWs>, 'WebSocket' | 'WebSocketServer'>

export function loadWs(): WsLibrary {
  const ws = withGlobalRequire(requireWs)
  // Jest's jsdom environment resolves ws to its browser stub, which only throws.
  return 'WebSocketServer' in ws ? ws : (requireNodeEntry('ws') as WsLibrary)
}

/** ws options for both client and server (SEC-01). */
export const WS_OPTIONS = {
  // Clients compress record batches themselves. Compression here would cost CPU and allow compression bombs.
  perMessageDeflate: false,
  maxPayload: MESSAGE_MAX_BYTES,
  maxFragments: WEBSOCKET_FRAGMENTS_MAX,
  maxBufferedChunks: BUFFERED_CHUNKS_MAX,
  // UTF-8 validation is not needed: text messages are rejected, and close reasons are reduced to ASCII.
  skipUTF8Validation: true,
  closeTimeout: CLOSE_TIMEOUT_MS,
} as const
