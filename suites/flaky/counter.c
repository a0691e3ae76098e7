// Two threads count. Unless FIXED is set, they do so without a lock: the window has no call at all.
#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

static volatile int counter;

static void *count(void *is_fixed) {
    for (int i = 0; i < 10; i++) {
        if (is_fixed) __sync_fetch_and_add(&counter, 1);
        else counter++;
    }
    return NULL;
}

int main(void) {
    pthread_t threads[2];
    for (int i = 0; i < 2; i++) pthread_create(&threads[i], NULL, count, getenv("FIXED"));
    for (int i = 0; i < 2; i++) pthread_join(threads[i], NULL);
    assert(counter == 20);
}
