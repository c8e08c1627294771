/** Causes each problem of the table of remedies that needs real sockets, runs the commands that it prints, and sees it go. */
import t from 'tap'
import { playAll } from '../../../virtual/features/problems/remedies/play.js'
import { realWorld } from '../../../virtual/features/problems/remedies/real-world.js'
import { socketRows } from '../../../virtual/features/problems/remedies/socket-rows.js'

t.jobs = 6
playAll(t, realWorld, socketRows)
