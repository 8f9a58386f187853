/* Prints the results of `rdrand` and `rdseed` in all sizes. It is a library, too. */
#include <stdio.h>

/* A function without a table for unwinding, and a table of constants between functions. */
__asm__(".text\n"
        "bare: rdrand %rax\n jnc bare\n ret\n"
        "table: .byte 0x0f, 0xc7, 0xf0, 0xff, 0xff, 0xff, 0xff\n");
unsigned long bare(void) __attribute__((visibility("hidden")));
extern const unsigned char table[] __attribute__((visibility("hidden")));

int main(void) {
    register unsigned long wide __asm__("r12");
    unsigned long half = -1, quarter = -1, constant;
    unsigned char carry;
    __asm__ volatile("clc; rdseed %0; setc %1" : "=r"(wide), "=q"(carry));
    __asm__ volatile("rdrand %k0" : "+d"(half));
    __asm__ volatile("rdrand %w0" : "+c"(quarter));
    __asm__ volatile("movabs $0x90f0c70f90, %0" : "=r"(constant));
    printf("random %lx %lx %lx %lx\n", wide, half, quarter, bare());
    printf("fixed %d %lx %lx %lx %x\n", carry, half >> 32, quarter >> 16, constant, table[1]);
    return fflush(stdout);
}
