import { holdScope } from '../hold-scope.js'

holdScope('stop-web', 3)
