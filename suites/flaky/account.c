// Two threads withdraw all the money. Unless FIXED is set, the check and the change are two steps.
#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int balance = 100;

static void *withdraw(void *is_fixed) {
    pthread_mutex_lock(&lock);
    int has_enough = balance >= 100;
    pthread_mutex_unlock(&lock);

    pthread_mutex_lock(&lock);
    if (is_fixed ? balance >= 100 : has_enough) balance -= 100;
    pthread_mutex_unlock(&lock);
    return NULL;
}

int main(void) {
    pthread_t threads[2];
    for (int i = 0; i < 2; i++) pthread_create(&threads[i], NULL, withdraw, getenv("FIXED"));
    for (int i = 0; i < 2; i++) pthread_join(threads[i], NULL);
    assert(balance == 0);
}
