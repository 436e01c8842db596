#pragma once
#include <sqlite3.h>

/* Closing makes no checkpoint. Swift does not see functions with variable arguments. */
static inline int raftoral_sqlite_keep_log(sqlite3 *database) {
    return sqlite3_db_config(database, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, (int *)0);
}

static inline int raftoral_sqlite_skip_memory_statistics(void) { return sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0); }
