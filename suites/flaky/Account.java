/** The race of account.c. */
public class Account extends Thread {
    static final boolean IS_FIXED = System.getenv("FIXED") != null;
    static int balance = 100;

    static synchronized boolean hasEnough() {
        return balance >= 100;
    }

    static synchronized void take() {
        if (!IS_FIXED || balance >= 100) balance -= 100;
    }

    @Override
    public void run() {
        if (hasEnough()) take();
    }

    public static void main(String[] arguments) throws InterruptedException {
        Thread[] threads = {new Account(), new Account()};
        for (Thread thread : threads) thread.start();
        for (Thread thread : threads) thread.join();
        if (balance != 0) throw new AssertionError(balance);
    }
}
