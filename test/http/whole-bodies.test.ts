import { itRefusesAbandonedBody, itRefusesParsedBodies } from './partial-bodies.ts'

itRefusesParsedBodies([['a part', 'ab', { 'content-length': '5' }]])

itRefusesAbandonedBody('first half')
