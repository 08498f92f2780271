// The large tabs of a topic's page. lazy-views.tsx preloads them.
import { lazy } from '../ui/lazy.tsx'

export const loadRecords = async () => (await import('../records/records-view.tsx')).RecordsView
export const loadDeadLetters = async () =>
  (await import('../dead-letters/dead-letters-view.tsx')).DeadLettersView
export const loadTimers = async () => (await import('../timers/timers-view.tsx')).TimersView

export const RecordsView = lazy(loadRecords)
export const DeadLettersView = lazy(loadDeadLetters)
export const TimersView = lazy(loadTimers)
export const ChangeReplicas = lazy(async () => (await import('./replicas-dialog.tsx')).ChangeReplicas)
