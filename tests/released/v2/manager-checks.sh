# Checks on a manager that was started from the stored state directory. They run after checks.sh.
# A backup has no volume data, so they do not apply to it.

test "$(weft exec notes -- cat /data/note)" = 'data of a process'
test "$(weft exec site -- cat /uploads/note)" = 'data of a container'
test "$(weft exec site -- cat /state/note)" = 'data of a replica'
test "$(weft exec shop_db -- cat /data/note)" = 'data of a stack'
